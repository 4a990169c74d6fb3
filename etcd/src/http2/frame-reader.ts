/** Splits a socket's chunks into HTTP/2 frames for the Receiver. Only a frame that spans chunks is copied. */
import { EMPTY_BYTES } from "@rhea/common";
import { ERROR_CODE, FLAG, FRAME_HEADER_BYTES, MAX_31_BITS, MAX_PAYLOAD_BYTES, ConnectionError } from "./protocol.js";

function frameBytesAt(bytes: Buffer, at: number): number {
  const length = bytes.readUInt32BE(at) >>> 8;
  if (length > MAX_PAYLOAD_BYTES)
    throw new ConnectionError(
      ERROR_CODE.frameSize,
      `a frame of ${length} bytes; at most ${MAX_PAYLOAD_BYTES} are allowed`,
    );
  return FRAME_HEADER_BYTES + length;
}

/** A cursor over frames. Its fields describe the current frame until `next` is called. */
export class FrameReader {
  type = 0;
  flags = 0;
  streamId = 0;
  /**
   * The buffer that holds the unread payload, from `at` to `end`. It may be overwritten by a later frame, so copy what
   * must outlive this one.
   */
  bytes = EMPTY_BYTES;
  at = 0;
  end = 0;
  readonly #chunks: Buffer[] = [];
  #offset = 0;
  #gathered: Buffer | undefined;
  #gatheredBytes = 0;

  get unreadBytes(): number {
    return this.end - this.at;
  }

  push(chunk: Buffer): void {
    this.#chunks.push(chunk);
  }

  /** Forgets all that was pushed. */
  clear(): void {
    this.#chunks.length = this.#offset = this.#gatheredBytes = this.at = this.end = 0;
    this.#gathered = undefined;
    this.bytes = EMPTY_BYTES;
  }

  /** Moves to the next frame; false if it is not whole yet. Throws a ConnectionError for one that is too long. */
  next(): boolean {
    for (let chunk = this.#chunks[0]; chunk !== undefined; chunk = this.#chunks[0]) {
      const start = this.#offset;
      const left = chunk.length - start;
      if (left === 0) {
        this.#chunks.shift();
        this.#offset = 0;
        continue;
      }
      const size = this.#gatheredBytes === 0 && left >= FRAME_HEADER_BYTES ? frameBytesAt(chunk, start) : Infinity;
      if (size <= left) {
        this.#offset += size;
        this.#setCurrent(chunk, start, size);
        return true;
      }
      if (this.#gather(chunk)) return true;
    }
    // An idle connection holds no buffer.
    if (this.#gatheredBytes === 0) this.#gathered = undefined;
    this.bytes = EMPTY_BYTES;
    return false;
  }

  has(flag: number): boolean {
    return (this.flags & flag) !== 0;
  }

  /** Takes the padding off a frame of data or headers. */
  unpad(): void {
    if (!this.has(FLAG.padded)) return;
    this.end -= this.bytes[this.at++] ?? 0;
    if (this.at > this.end) throw new ConnectionError(ERROR_CODE.protocol, "more padding than payload");
  }

  /** Throws a ConnectionError unless the payload has exactly this length. */
  requireLength(bytes: number): void {
    if (this.unreadBytes !== bytes)
      throw new ConnectionError(ERROR_CODE.frameSize, `a frame of type ${this.type} with ${this.unreadBytes} bytes`);
  }

  /** Reads a stream id or an increment. */
  read31Bits(): number {
    if (this.unreadBytes < 4)
      throw new ConnectionError(ERROR_CODE.frameSize, `a frame of type ${this.type} that ends early`);
    this.at += 4;
    return this.bytes.readUInt32BE(this.at - 4) & MAX_31_BITS;
  }

  #gather(chunk: Buffer): boolean {
    const frame = (this.#gathered ??= Buffer.allocUnsafeSlow(FRAME_HEADER_BYTES + MAX_PAYLOAD_BYTES));
    const had = this.#gatheredBytes;
    const wanted = had < FRAME_HEADER_BYTES ? FRAME_HEADER_BYTES : frameBytesAt(frame, 0);
    const copied = chunk.copy(frame, had, this.#offset, Math.min(chunk.length, this.#offset + wanted - had));
    this.#offset += copied;
    this.#gatheredBytes += copied;
    if (this.#gatheredBytes < FRAME_HEADER_BYTES || this.#gatheredBytes < frameBytesAt(frame, 0)) return false;
    this.#setCurrent(frame, 0, this.#gatheredBytes);
    this.#gatheredBytes = 0;
    return true;
  }

  #setCurrent(bytes: Buffer, start: number, size: number): void {
    this.type = bytes[start + 3] ?? 0;
    this.flags = bytes[start + 4] ?? 0;
    this.streamId = bytes.readUInt32BE(start + 5) & MAX_31_BITS;
    this.bytes = bytes;
    this.at = start + FRAME_HEADER_BYTES;
    this.end = start + size;
  }
}
