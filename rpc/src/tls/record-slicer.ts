/**
 * Splits incoming bytes into slices of a few TLS records, for the read throttle. Node decrypts all that it is given,
 * and allocates a buffer per record.
 */

const SLICE = { bytes: 16 << 10, records: 16 } as const;
/** A record header ends with a two-byte length. */
const HEADER_BYTES = 5;

/**
 * Tracks record boundaries across chunks, so it must see every byte of one connection exactly once and in order. A
 * slice may end within a record. Nothing is validated or copied.
 */
export class RecordSlicer {
  #headerBytes = 0;
  /** Bytes left in the current record, once its header is complete. */
  #leftBytes = 0;

  /** The next slice, which begins at `from`. */
  next(chunk: Buffer, from: number): Buffer {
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
