/**
 * The format of small metadata files such as `identity.json`: one line of JSON that holds the content as a string, and
 * that string's CRC.
 */
import { RheaError, crc32 } from "@rhea/common";

/** `content` must have a numeric `version`, or it cannot be decoded. */
export function encodeChecksummedJson(content: object): Buffer {
  const body = JSON.stringify(content);
  return Buffer.from(`${JSON.stringify({ crc: crc32(Buffer.from(body)), body })}\n`);
}

/**
 * Returns the content without its version; undefined if the bytes are damaged. `path` is for messages.
 * @throws RheaError VERSION_UNSUPPORTED when it is intact but not of `knownVersion`.
 */
export function decodeChecksummedJson(path: string, bytes: Buffer, knownVersion: number): object | undefined {
  let sealed: { readonly version: number };
  try {
    const { crc, body } = JSON.parse(bytes.toString()) as { crc?: unknown; body?: unknown };
    if (typeof body !== "string" || crc !== crc32(Buffer.from(body))) return undefined;
    sealed = JSON.parse(body) as typeof sealed;
  } catch {
    return undefined;
  }
  const { version, ...content } = sealed;
  if (version === knownVersion) return content;
  throw new RheaError("VERSION_UNSUPPORTED", `${path}: format version ${version} is not supported`);
}
