/**
 * Encodes messages through one reused buffer. A new writer grows incrementally, which copies a large value three times.
 */
import type { MessageCodec } from "../gen/rhea.js";
import { Writer } from "./wire.js";

/** A buffer that has grown beyond this is not reused. */
const MAX_REUSED_BYTES = 9 << 20;

let reused: Writer | undefined;

/** Returns the bytes of a message, in memory of their own. `version` (below 128) goes before them, as one byte. */
export function toBytes<Init>(codec: MessageCodec<unknown, Init>, message: Init, version?: number): Uint8Array {
  const writer = reused ?? new Writer();
  // If encoding throws, the half-filled writer is discarded.
  reused = undefined;
  if (version !== undefined) writer.uint32(version);
  const bytes = codec.encode(message, writer).finish();
  writer.reset();
  if (bytes.length <= MAX_REUSED_BYTES) reused = writer;
  return bytes;
}
