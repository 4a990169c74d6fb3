import { RheaError } from "@rhea/common";
import type { ObjectStore } from "../objects/object-store.js";
import { directoryObjectStore } from "./directory-store.js";
import { parseLocation } from "./location.js";
import { s3ObjectStore, type S3Options } from "./s3/s3-store.js";

const S3_FLAGS = [
  ["s3Endpoint", "--s3-endpoint"],
  ["s3Region", "--s3-region"],
  ["s3AddressingStyle", "--s3-addressing-style"],
  ["s3Proxy", "--s3-proxy"],
  ["s3Sse", "--s3-sse"],
  ["s3SseKmsKeyId", "--s3-sse-kms-key-id"],
] as const;

/** Opens a directory or `s3://BUCKET/PREFIX`, without any I/O. Throws INVALID_ARGUMENT or INVALID_CONFIG. */
export function openObjectStore(location: string, options: S3Options = {}): ObjectStore {
  const parsed = parseLocation(location);
  if (parsed.kind === "s3") return s3ObjectStore(parsed, options);
  const flag = S3_FLAGS.find(([option]) => options[option] !== undefined)?.[1];
  if (flag !== undefined) {
    throw new RheaError(
      "INVALID_ARGUMENT",
      `${flag} was given, but ${location} is a directory: write s3://BUCKET/PREFIX, or omit the flag`,
    );
  }
  return directoryObjectStore(parsed.path);
}
