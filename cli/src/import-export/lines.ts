/**
 * Splits a stream into lines in bounded memory. Node's readline is unsuitable: from version 24 on it also splits at
 * U+2028, which JSON allows in strings.
 */
import { isAscii, isUtf8 } from "node:buffer";
import { RheaError, bytesText, fromLatin1, toLatin1, toUtf8Stream } from "@rhea/common";

/** Enough for a value of 6 MiB in which every byte is a six-character escape. */
export const MAX_LINE_BYTES = 40 << 20;

/** A line's text, or why it cannot be read. */
export type Line = string | RheaError;

/**
 * Yields the lines that each chunk completes. LF, CRLF and CR end a line.
 * The import numbers lines by counting them, so empty and unreadable ones are yielded too.
 * @param source the input's name, for messages
 * @throws RheaError INVALID_CONFIG if the encoding of the whole stream is unsupported
 */
export async function* readLines(
  input: AsyncIterable<string | Uint8Array>,
  source: string,
  maxBytes = MAX_LINE_BYTES,
): AsyncGenerator<Line[]> {
  /** The bytes of the current line as Latin-1. It stops growing once it is too long. */
  let current = "";
  let isAfterCr = false;
  for await (const chunk of toUtf8Stream(asBytes(input), source)) {
    if (chunk.length === 0) continue;
    const text = toLatin1(chunk);
    const lineEnd = text.includes("\r") ? /\r\n?|\n/ : "\n";
    const [first = "", ...others] = text.slice(isAfterCr && text.startsWith("\n") ? 1 : 0).split(lineEnd);
    isAfterCr = text.endsWith("\r");
    if (current.length <= maxBytes) current += first;
    const lines: Line[] = [];
    // ASCII needs no decoding, but the first line may have begun in another chunk.
    const isPlain = chunk.length <= maxBytes && isAscii(chunk);
    for (const next of others) {
      lines.push(isPlain && lines.length > 0 ? current : decodeLine(current, maxBytes));
      current = next;
    }
    yield lines;
  }
  if (current !== "") yield [decodeLine(current, maxBytes)];
}

async function* asBytes(input: AsyncIterable<string | Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of input) yield typeof chunk === "string" ? Buffer.from(chunk) : chunk;
}

function decodeLine(latin1: string, maxBytes: number): Line {
  if (latin1.length > maxBytes)
    return new RheaError(
      "INVALID_ARGUMENT",
      `it is longer than ${bytesText(maxBytes)}: put one JSON object on each line (jq -c '.kvs[]' splits etcd's export)`,
    );
  const bytes = fromLatin1(latin1);
  // Concatenated files have a byte order mark at the start of each part.
  if (isUtf8(bytes)) return bytes.toString().replace(/^\ufeff/, "");
  const advice = "save the file as UTF-8, or use keyBase64 and valueBase64";
  return new RheaError("INVALID_ARGUMENT", `it is not UTF-8 (it may be Latin-1 or Windows-1252): ${advice}`);
}
