/** Errors that point into a file, in the `file:line:column: message` form that editors link. */
import { RheaError } from "../errors.js";

/** Line and column count from 1. */
export interface Position {
  readonly line: number;
  readonly column: number;
}

export interface FileIssue extends Position {
  readonly message: string;
}

/** LF, CRLF and CR each end a line. */
export function positionAt(text: string, offset: number): Position {
  const lines = text.slice(0, offset).split(/\r\n?|\n/);
  return { line: lines.length, column: (lines.at(-1)?.length ?? 0) + 1 };
}

/** An INVALID_CONFIG error with one line per issue, in the order of the file. Its details carry the first position. */
export function fileError(file: string, issues: readonly FileIssue[]): RheaError {
  const sorted = issues.toSorted((a, b) => a.line - b.line || a.column - b.column);
  const [first] = sorted;
  return new RheaError(
    "INVALID_CONFIG",
    sorted.map(({ line, column, message }) => `${file}:${line}:${column}: ${message}`).join("\n"),
    { details: { file, ...(first === undefined ? {} : { line: first.line, column: first.column }) } },
  );
}
