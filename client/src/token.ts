/**
 * The opaque strings that users hand back: a letter for the kind, then base64url of a CRC-32 and a body. Users store
 * watch positions and pass tokens between processes, so the format must stay readable across releases.
 */
import { crc32 } from "@rhea/common";

const CRC_BYTES = 4;

/** The letter also keeps a token from starting with a dash, so it can be a command-line argument. */
export function encodeToken(letter: string, body: Uint8Array): string {
  const bytes = Buffer.concat([Buffer.alloc(CRC_BYTES), body]);
  bytes.writeUInt32LE(crc32(body), 0);
  return letter + bytes.toString("base64url");
}

/** Undefined if the text is not a whole token of this kind, or if `decode` throws. */
export function decodeToken<T>(letter: string, text: unknown, decode: (body: Buffer) => T): T | undefined {
  if (typeof text !== "string" || !text.startsWith(letter) || text.length < 9 || /[^\w-]/.test(text)) return undefined;
  const bytes = Buffer.from(text.slice(1), "base64url");
  const body = bytes.subarray(CRC_BYTES);
  try {
    return bytes.readUInt32LE(0) === crc32(body) ? decode(body) : undefined;
  } catch {
    return undefined;
  }
}
