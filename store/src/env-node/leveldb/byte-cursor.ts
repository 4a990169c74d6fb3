/**
 * Reads the little-endian numbers of LevelDB's and Snappy's formats in sequence. Throws RangeError at the end. The
 * table reader skips a block as damaged only for that class, and any other error aborts the repair.
 */
export class ByteCursor {
  readonly #bytes: Buffer;
  at: number;

  constructor(bytes: Buffer, at: number) {
    this.#bytes = bytes;
    this.at = at;
  }

  /** An unsigned number of `length` bytes. */
  fixed(length: number): number {
    let value = 0;
    for (let scale = 1, left = length; left > 0; left--, scale *= 256) value += this.byte() * scale;
    return value;
  }

  varint(): number {
    for (let value = 0, scale = 1; scale < 2 ** 49; scale *= 128) {
      const byte = this.byte();
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
    throw new RangeError("a number is too long");
  }

  byte(): number {
    const byte = this.#bytes[this.at++];
    if (byte === undefined) throw new RangeError("the data ends within a number");
    return byte;
  }
}
