/** The master keys of `--encryption-key-file`. */
import { isUtf8 } from "node:buffer";
import { createHmac } from "node:crypto";
import { RheaError, decodeText } from "@rhea/common";

export interface EncryptionKey {
  /**
   * 16 hex digits derived from the secret. Not secret: objects and messages carry it. Stored objects find their key by
   * it, so the derivation must never change.
   */
  readonly id: string;
  readonly secret: Buffer;
}

const KEY_BYTES = 32;
/** 32 random bytes have fewer distinct values with a probability below 1e-14. */
const MIN_DISTINCT_BYTES = 16;

function invalidKey(where: string, problem: string): RheaError {
  return new RheaError("INVALID_CONFIG", `${where}: ${problem}: create a key with "openssl rand -hex 32"`);
}

function toKey(secret: Buffer, where: string): EncryptionKey {
  if (new Set(secret).size < MIN_DISTINCT_BYTES) throw invalidKey(where, "the encryption key is weak, not random");
  return { id: createHmac("sha256", secret).update("rhea backup key id").digest("hex").slice(0, 16), secret };
}

function parseLine(line: string, where: string): EncryptionKey {
  if (/^[\da-f]{64}$/i.test(line)) return toKey(Buffer.from(line, "hex"), where);
  if (/^[\w+/-]{43}=$/.test(line)) return toKey(Buffer.from(line, "base64"), where);
  throw invalidKey(
    where,
    `an encryption key is ${KEY_BYTES} random bytes as 64 hex digits or 44 base64 characters, but this is other text of ${line.length} characters`,
  );
}

/**
 * Parses one key per line, in hex or base64, or a file of exactly 32 raw bytes. Blank lines and `#` comments are
 * skipped. The keys keep the file's order, because the first one encrypts and any may decrypt.
 * Throws INVALID_CONFIG, whose message never quotes the contents.
 */
export function parseEncryptionKeys(contents: Buffer, file: string): EncryptionKey[] {
  if (contents.length === KEY_BYTES && !isUtf8(contents)) return [toKey(contents, file)];
  let text: string;
  try {
    text = decodeText(contents, file);
  } catch {
    throw invalidKey(file, `a binary encryption key has ${KEY_BYTES} bytes, but the file has ${contents.length}`);
  }
  const keys = text
    .split(/\r\n?|\n/)
    .map((line) => line.trim())
    .flatMap((line, index) => (line === "" || line.startsWith("#") ? [] : [parseLine(line, `${file}:${index + 1}`)]));
  if (keys.length === 0) throw invalidKey(file, "the file contains no encryption key");
  return keys;
}
