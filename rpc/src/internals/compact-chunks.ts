/**
 * Keeps the memory retained by an HTTP/2 stream's chunks proportional to their length. Each chunk is a view of an
 * entire socket read, so one buffered byte could retain 16 KiB. Node has no option for this. Relies on Node delivering
 * DATA frames through the stream's `push`.
 */
import type { Readable } from "node:stream";

const LARGE_BYTES = 8 << 10;
/** The reader can pause only between chunks, so a wide window must not arrive as one. */
const EARLY_CHUNK_BYTES = 64 << 10;
/** A chunk is copied if its backing buffer exceeds twice its length by more than this. */
const SPARE_BYTES = 128;

/**
 * Replaces `push`. Call the returned function after consuming each chunk, to flush the small chunks that were coalesced
 * meanwhile.
 */
export function compactChunks(stream: Readable): () => void {
  // Data that came with the headers is already buffered. Reading it by size would raise the high-water mark.
  const early = Buffer.allocUnsafeSlow(stream.readableLength);
  for (let at = 0; at < early.length;) at += (stream.read() as Buffer).copy(early, at);
  for (let end = early.length; end > 0; end -= EARLY_CHUNK_BYTES)
    stream.unshift(early.subarray(Math.max(0, end - EARLY_CHUNK_BYTES), end));
  const push = stream.push.bind(stream);
  /**
   * Collects small chunks while the reader is behind. To keep the order, it is pushed before any later chunk or EOF.
   */
  let tail: Buffer | undefined;
  let length = 0;
  const forward = (): void => {
    if (tail === undefined) return;
    const chunk = tail.subarray(0, length);
    tail = undefined;
    length = 0;
    push(chunk);
  };
  stream.push = (chunk: Buffer | null): boolean => {
    if (chunk === null || chunk.length >= LARGE_BYTES) {
      forward();
      return push(chunk);
    }
    if (tail === undefined && stream.readableLength === 0)
      return push(chunk.buffer.byteLength > 2 * chunk.length + SPARE_BYTES ? copyOf(chunk, chunk.length) : chunk);
    if (tail === undefined || length + chunk.length > tail.length) tail = copyOf(tail, 2 * (length + chunk.length));
    length += chunk.copy(tail, length);
    // Keeps `readableLength` close to what is buffered.
    if (length >= LARGE_BYTES) forward();
    return false;
  };
  return forward;
}

/** Avoids Node's buffer pool, where a small buffer retains a whole slab. */
function copyOf(bytes: Buffer | undefined, size: number): Buffer {
  const copy = Buffer.allocUnsafeSlow(size);
  bytes?.copy(copy);
  return copy;
}
