/**
 * Text encodings. UTF-8 is accepted with or without a byte order mark (BOM), and UTF-16 with one, as Windows PowerShell
 * writes it. Single-byte encodings such as Latin-1 cannot be told apart, so they are refused. Line ends are left as
 * they are.
 */
import { isUtf8 } from "node:buffer";
import { asBuffer } from "../bytes.js";
import { RheaError } from "../errors.js";
import { fileError, positionAt } from "./file-error.js";

/** How many bytes identify an encoding. */
const HEAD_BYTES = 4;
/** Stands for bytes that cannot be decoded. Unlike U+FFFD, a lone surrogate never occurs in valid text. */
const UNDECODABLE = "\udfff";

function detectEncoding(bytes: Buffer, source: string): { name: "utf-8" | "utf-16le" | "utf-16be"; bomBytes: number } {
  const head = bytes.toString("hex", 0, HEAD_BYTES);
  const unsupported = (encoding: string): RheaError =>
    fileError(source, [
      { line: 1, column: 1, message: `the file is not UTF-8 text, but seems to be ${encoding}: save it as UTF-8` },
    ]);
  if (head === "fffe0000" || head === "0000feff") throw unsupported("UTF-32");
  if (head.startsWith("fffe")) return { name: "utf-16le", bomBytes: 2 };
  if (head.startsWith("feff")) return { name: "utf-16be", bomBytes: 2 };
  if (/^(..00..00|00..00..)$/.test(head)) throw unsupported("UTF-16 without a byte order mark");
  return { name: "utf-8", bomBytes: head.startsWith("efbbbf") ? 3 : 0 };
}

/**
 * Decodes a whole file and drops its BOM.
 *
 * @param source the file's name, for messages
 * @throws RheaError INVALID_CONFIG with the line and column of the first byte that cannot be decoded
 */
export function decodeText(bytes: Uint8Array, source: string): string {
  const text = decodeLeniently(bytes, source);
  requireDecoded(text, source);
  return text;
}

/**
 * As {@link decodeText}, but leaves lone surrogates for undecodable bytes. Pass the parts that matter to
 * {@link requireDecoded}. A procedure's digest is computed from the result, and stores of all releases must agree on
 * it, so the same bytes must always give the same text.
 */
export function decodeLeniently(bytes: Uint8Array, source: string): string {
  const { name, bomBytes } = detectEncoding(asBuffer(bytes), source);
  const body = asBuffer(bytes).subarray(bomBytes);
  if (name === "utf-8") return isUtf8(body) ? body.toString() : body.toString().replaceAll("\ufffd", UNDECODABLE);
  const oddBytes = body.length % 2;
  const units = Buffer.from(body.subarray(0, body.length - oddBytes));
  return (name === "utf-16be" ? units.swap16() : units).toString("utf16le") + UNDECODABLE.repeat(oddBytes);
}

/** Throws INVALID_CONFIG if {@link decodeLeniently} met undecodable bytes between the two offsets of `text`. */
export function requireDecoded(text: string, source: string, start = 0, end = text.length): void {
  const index = text.slice(start, end).search(/\p{Surrogate}/u);
  if (index === -1) return;
  const message = "the file is not UTF-8 text (it may be Latin-1 or Windows-1252): save it as UTF-8";
  throw fileError(source, [{ ...positionAt(text, start + index), message }]);
}

/**
 * Converts a stream of text to UTF-8 without a BOM. A stream that is not UTF-16 passes through unchecked, so that the
 * caller can refuse a single line (with `isUtf8`) and continue.
 *
 * @throws RheaError INVALID_CONFIG for UTF-32, UTF-16 without a BOM, and damaged UTF-16
 */
export async function* toUtf8Stream(chunks: AsyncIterable<Uint8Array>, source: string): AsyncGenerator<Buffer> {
  let utf16: InstanceType<typeof TextDecoder> | undefined;
  let isFirst = true;
  const convert = (chunk: Buffer, stream: boolean): Buffer => {
    try {
      return utf16 === undefined ? chunk : Buffer.from(utf16.decode(chunk, { stream }));
    } catch (cause) {
      throw new RheaError("INVALID_CONFIG", `${source}: the UTF-16 text is damaged or truncated`, { cause });
    }
  };
  for await (let chunk of withWholeHead(chunks)) {
    if (isFirst) {
      const { name, bomBytes } = detectEncoding(chunk, source);
      if (name !== "utf-8") utf16 = new TextDecoder(name, { fatal: true, ignoreBOM: true });
      chunk = chunk.subarray(bomBytes);
      isFirst = false;
    }
    yield convert(chunk, true);
  }
  convert(Buffer.alloc(0), false); // Throws if the stream ends inside a character.
}

/** Joins the first chunks until they identify the encoding. */
async function* withWholeHead(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const joined: Buffer = head === undefined ? asBuffer(chunk) : Buffer.concat([head, chunk]);
    head = head !== undefined && joined.length < HEAD_BYTES ? joined : undefined;
    if (head === undefined) yield joined;
  }
  if (head !== undefined) yield head;
}
