/** The header of every stored object. Its own checksum tells damage apart from a wrong key or name. */
import { createHash } from "node:crypto";
import { RheaError, crc32 } from "@rhea/common";

const MAGIC = Buffer.from("RHBK");
const VERSION = 1;
const COMPRESSED = 1;
const ENCRYPTED = 2;
/** Integers are big-endian. */
const OFFSET = { version: 4, flags: 5, bodyBytes: 6, plainBytes: 10, nameHash: 14, keyId: 22, salt: 30, crc: 62 };
export const HEADER_BYTES = OFFSET.crc + 4;
export const SALT_BYTES = OFFSET.crc - OFFSET.salt;

export interface ObjectHeader {
  readonly isCompressed: boolean;
  /** All that follows the header, including the checksum or authentication tag. */
  readonly bodyBytes: number;
  readonly plainBytes: number;
  readonly encryption?: { readonly keyId: string; readonly salt: Buffer } | undefined;
}

/** `name` must be the object's path in the repository: `verifyPoint` parses the cluster's id out of `details.file`. */
export function corruptObject(name: string, problem: string, cause?: unknown): RheaError {
  return new RheaError("CORRUPTION", `backup object ${name} ${problem}`, {
    details: { file: name, summary: `backup object ${name} is damaged or missing` },
    cause,
  });
}

function hashName(name: string): Buffer {
  return createHash("sha256").update(name).digest().subarray(0, 8);
}

export function encodeHeader(name: string, { isCompressed, bodyBytes, plainBytes, encryption }: ObjectHeader): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  MAGIC.copy(header);
  header.writeUInt8(VERSION, OFFSET.version);
  header.writeUInt8((isCompressed ? COMPRESSED : 0) | (encryption ? ENCRYPTED : 0), OFFSET.flags);
  header.writeUInt32BE(bodyBytes, OFFSET.bodyBytes);
  header.writeUInt32BE(plainBytes, OFFSET.plainBytes);
  hashName(name).copy(header, OFFSET.nameHash);
  if (encryption) {
    header.write(encryption.keyId, OFFSET.keyId, "hex");
    encryption.salt.copy(header, OFFSET.salt);
  }
  header.writeUInt32BE(crc32(header.subarray(0, OFFSET.crc)), OFFSET.crc);
  return header;
}

/** Also checks the object's length and name. Throws CORRUPTION or VERSION_UNSUPPORTED. */
export function decodeHeader(name: string, stored: Buffer): ObjectHeader {
  if (!stored.subarray(0, MAGIC.length).equals(MAGIC.subarray(0, stored.length))) {
    throw corruptObject(name, "was altered or was not written by Rhea: it has no backup header");
  }
  const version = stored[OFFSET.version] ?? VERSION;
  if (version > VERSION) {
    throw new RheaError(
      "VERSION_UNSUPPORTED",
      `backup object ${name} has the newer format version ${version}, and this build reads up to ${VERSION}: upgrade rheactl`,
    );
  }
  if (stored.length < HEADER_BYTES) throw corruptObject(name, `is truncated: it has only ${stored.length} bytes`);
  if (stored.readUInt32BE(OFFSET.crc) !== crc32(stored.subarray(0, OFFSET.crc))) {
    throw corruptObject(name, "was altered: the checksum of its header does not match");
  }
  const bodyBytes = stored.readUInt32BE(OFFSET.bodyBytes);
  const expectedBytes = HEADER_BYTES + bodyBytes;
  if (stored.length !== expectedBytes) {
    const problem = stored.length < expectedBytes ? "is truncated" : "was altered";
    throw corruptObject(name, `${problem}: it has ${stored.length} bytes, expected ${expectedBytes}`);
  }
  if (!hashName(name).equals(stored.subarray(OFFSET.nameHash, OFFSET.keyId))) {
    throw corruptObject(name, "was renamed: it was written under another name");
  }
  const flags = stored.readUInt8(OFFSET.flags);
  const keyId = stored.toString("hex", OFFSET.keyId, OFFSET.salt);
  return {
    isCompressed: (flags & COMPRESSED) !== 0,
    bodyBytes,
    plainBytes: stored.readUInt32BE(OFFSET.plainBytes),
    encryption: flags & ENCRYPTED ? { keyId, salt: stored.subarray(OFFSET.salt, OFFSET.crc) } : undefined,
  };
}
