import { RheaError } from "@rhea/common";
import type { ObjectStore } from "../objects/object-store.js";
import { directoryObjectStore } from "./directory-store.js";
import { parseLocation } from "./location.js";
import { s3ObjectStore, type S3Options } from "./s3/s3-store.js";

/** Opens a directory or `s3://BUCKET/PREFIX`, without any I/O. Throws INVALID_ARGUMENT or INVALID_CONFIG. */
export function openObjectStore(location: string, options: S3Options = {}): ObjectStore {
  const parsed = parseLocation(location);
  if (parsed.kind === "s3") return s3ObjectStore(parsed, options);
  if (options.s3Endpoint !== undefined || options.s3Region !== undefined) {
    const flag = options.s3Endpoint === undefined ? "--s3-region" : "--s3-endpoint";
    throw new RheaError(
      "INVALID_ARGUMENT",
      `${flag} was given, but ${location} is a directory: write s3://BUCKET/PREFIX, or omit the flag`,
    );
  }
  return directoryObjectStore(parsed.path);
}
