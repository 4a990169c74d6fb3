/** Values as text for people. */
import { isUtf8 } from "node:buffer";

const QUOTED_KEY_BYTES = 80;
const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

/** Bytes with a binary unit: `96.0 MiB`. */
export function bytesText(bytes: number): string {
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${power === 0 ? bytes : (bytes / 1024 ** power).toFixed(1)} ${BYTE_UNITS[power] ?? ""}`;
}

/** A duration in the largest unit that it has twice: `350 ms`, `12 s`, `4 min`, `3 days`. */
export function durationText(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Math.round(ms / 1_000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} days`;
}

/** A key as one line of text: UTF-8 where it is printable, else with `\xNN`, and `\\` for a backslash. */
export function keyText(key: Uint8Array): string {
  const escape = (char: string): string =>
    char === "\\" ? "\\\\" : `\\x${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
  const bytes = Buffer.from(key);
  return isUtf8(key)
    ? bytes.toString().replace(/[\\\p{Cc}]/gu, escape)
    : bytes.toString("latin1").replace(/[^ -[\]-~]/g, escape);
}

/** The beginning of a key in quotes, for messages. */
export function quoteKey(key: Uint8Array): string {
  return `"${keyText(key.subarray(0, QUOTED_KEY_BYTES))}"${key.length > QUOTED_KEY_BYTES ? "..." : ""}`;
}

/** Joins words into a command line for a POSIX shell, and quotes those that need it. */
export function shellLine(words: readonly string[]): string {
  return words.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)).join(" ");
}

/** Aligns columns; numbers to the right. The last column is not padded. */
export function renderTable(headers: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const lines = [headers, ...rows].map((row) => row.map(String));
  const widths = headers.map((_, column) =>
    lines.reduce((width, line) => Math.max(width, line[column]?.length ?? 0), 0),
  );
  const isNumeric = headers.map((_, column) => rows.length > 0 && rows.every((row) => typeof row[column] === "number"));
  const renderLine = (line: readonly string[]): string =>
    line
      .map((cell, column) => {
        const width = widths[column] ?? 0;
        if (isNumeric[column] === true) return cell.padStart(width);
        return column === line.length - 1 ? cell : cell.padEnd(width);
      })
      .join("  ")
      .trimEnd();
  return lines.map(renderLine).join("\n") + "\n";
}
