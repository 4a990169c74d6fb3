/** Cuts a connection's bytes into slices for TLS, which decrypts all that it is given, even if nobody reads, and makes a buffer of each record. */

const SLICE = { bytes: 16 << 10, records: 16 } as const;
/** Its last two are the length. */
const HEADER_BYTES = 5;

export class RecordCutter {
  #headerBytes = 0;
  /** Of the present record, once its header is whole. */
  #leftBytes = 0;

  /** The next slice, which begins at `from`. */
  cut(chunk: Buffer, from: number): Buffer {
    const end = Math.min(chunk.length, from + SLICE.bytes);
    let at = from;
    for (let records = 0; at < end && records < SLICE.records; records++) {
      for (; at < end && this.#headerBytes < HEADER_BYTES; this.#headerBytes++)
        this.#leftBytes = ((this.#leftBytes << 8) | chunk.readUInt8(at++)) & 0xffff;
      if (this.#headerBytes < HEADER_BYTES) break;
      const taken = Math.min(this.#leftBytes, end - at);
      at += taken;
      this.#leftBytes -= taken;
      if (this.#leftBytes === 0) this.#headerBytes = 0;
    }
    return chunk.subarray(from, at);
  }
}
