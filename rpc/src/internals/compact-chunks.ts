/**
 * Keeps the memory behind an HTTP/2 stream's chunks in proportion to their bytes. Each chunk is a view of all that was read from the socket with it,
 * and an object while it waits: a sender could make one byte cost 16 KiB.
 */
import type { Readable } from "node:stream";

const LARGE_BYTES = 8 << 10;
/** Frame headers and the like that a small chunk may keep alive beside as much as its own size. */
const SPARE_BYTES = 128;

/** Takes over `push`. Call the result after each chunk that was read: it hands on, in one piece, what came while that was waiting. */
export function compactChunks(stream: Readable): () => void {
  // What came in one read with the headers is here already.
  const early = stream.readableLength > 0 ? (stream.read(stream.readableLength) as Buffer) : undefined;
  if (early !== undefined) stream.unshift(copyOf(early, early.length));
  const push = stream.push.bind(stream);
  let tail: Buffer | undefined;
  let length = 0;
  const handOn = (): void => {
    if (tail === undefined) return;
    const chunk = tail.subarray(0, length);
    tail = undefined;
    length = 0;
    push(chunk);
  };
  stream.push = (chunk: Buffer | null): boolean => {
    if (chunk === null || chunk.length >= LARGE_BYTES) {
      handOn();
      return push(chunk);
    }
    if (tail === undefined && stream.readableLength === 0)
      return push(chunk.buffer.byteLength > 2 * chunk.length + SPARE_BYTES ? copyOf(chunk, chunk.length) : chunk);
    if (tail === undefined || length + chunk.length > tail.length) tail = copyOf(tail, 2 * (length + chunk.length));
    length += chunk.copy(tail, length);
    return false;
  };
  return handOn;
}

/** Not from Node's pool, of which it would keep 8 KiB alive. */
function copyOf(bytes: Buffer | undefined, size: number): Buffer {
  const copy = Buffer.allocUnsafeSlow(size);
  bytes?.copy(copy);
  return copy;
}
