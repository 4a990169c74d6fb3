/** Encodes messages through one reused buffer. A new writer grows incrementally, which copies a large value three times. */
import type { MessageCodec } from "../gen/rhea.js";
import { Writer } from "./wire.js";

/** A buffer that has grown beyond this is not reused. */
const KEPT_BYTES = 9 << 20;

let kept: Writer | undefined;

/** Returns the bytes of a message, in memory of their own. `version` (below 128) goes before them, as one byte. */
export function toBytes<Init>(codec: MessageCodec<unknown, Init>, message: Init, version?: number): Uint8Array {
  const writer = kept ?? new Writer();
  // If encoding throws, the half-filled writer is discarded.
  kept = undefined;
  if (version !== undefined) writer.uint32(version);
  const bytes = codec.encode(message, writer).finish();
  writer.reset();
  if (bytes.length <= KEPT_BYTES) kept = writer;
  return bytes;
}
