import { randomBytes } from "node:crypto";
import { promisify } from "node:util";
import { gunzip, gzip } from "node:zlib";
import { readUserFile } from "@rhea/common/env-node";
import { parseEncryptionKeys } from "../objects/encryption-keys.js";
import { objectCodec, type ObjectCodec } from "../objects/object-codec.js";

/** A codec that compresses on the thread pool, and encrypts if a key file is given. Throws INVALID_CONFIG. */
export function nodeObjectCodec(keyFile?: string): ObjectCodec {
  const keys = keyFile === undefined ? [] : parseEncryptionKeys(readUserFile(keyFile), keyFile);
  return objectCodec({
    encryption: { keys, rng: { bytes: (length) => randomBytes(length) } },
    zlib: { gzip: promisify(gzip), gunzip: promisify(gunzip) },
  });
}
