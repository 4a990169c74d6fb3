import { gunzipSync } from "node:zlib";
import { isRangeError } from "@rhea/common";
import type { Status } from "../call.js";
import { CODE } from "../status.js";

/**
 * Inflates a gRPC request to at most `maxBytes`, or returns the status with which its call fails. `encoding` is the
 * `grpc-encoding` header.
 */
export function decompress(request: Buffer, encoding: string, maxBytes: number): Buffer | Status {
  if (encoding !== "gzip")
    return { code: CODE.unimplemented, message: `a compressed request needs grpc-encoding "gzip", not "${encoding}"` };
  try {
    // Copied, because a short result is a view of a 16 KiB buffer.
    return Buffer.from(gunzipSync(request, { maxOutputLength: maxBytes }));
  } catch (error) {
    return isRangeError(error)
      ? {
          code: CODE.resourceExhausted,
          message: `grpc: received message after decompression larger than max ${maxBytes}`,
        }
      : { code: CODE.internal, message: `grpc: failed to decompress the received message: ${String(error)}` };
  }
}
