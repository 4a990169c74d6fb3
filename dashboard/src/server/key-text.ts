/**
 * A reversible text form of binary keys, for display, links and input fields: UTF-8, with `\xNN` for other bytes and
 * `\\` for a backslash.
 */
import { isUtf8 } from "node:buffer";
import { RheaError, fromLatin1 } from "@rhea/common";
import type { RangeLabel } from "../api.js";

/** Includes invisible characters and bidirectional overrides, which would make one key look like another. */
const UNPRINTABLE = /[\p{C}\p{Zl}\p{Zp}\ufffd]/gu;

export function escapeKey(key: Uint8Array): string {
  const encoding = isUtf8(key) ? "utf8" : "latin1";
  const toHex = (char: string) => Buffer.from(char, encoding).toString("hex").replace(/../g, "\\x$&");
  const text = Buffer.from(key).toString(encoding).replaceAll("\\", "\\\\");
  return text.replace(encoding === "utf8" ? UNPRINTABLE : /[^ -~]/g, toHex);
}

/** The inverse of {@link escapeKey}. Throws INVALID_ARGUMENT for any other escape. */
export function parseKey(text: string): Buffer {
  const parts = text.split(/(\\\\|\\x[\da-fA-F]{2})/).map((part, index) => {
    if (index % 2 === 1) return part === "\\\\" ? Buffer.from("\\") : Buffer.from(part.slice(2), "hex");
    if (!part.includes("\\")) return Buffer.from(part);
    throw new RheaError(
      "INVALID_ARGUMENT",
      `${text} has an invalid escape: write a byte as \\xNN and a backslash as \\\\`,
    );
  });
  return Buffer.concat(parts);
}

/** Whether the key can be pasted into a terminal as an argument. */
export function isPrintable(key: Buffer): boolean {
  return key.toString().search(UNPRINTABLE) < 0;
}

/** Escapes a range whose bounds are Latin-1. */
export function rangeLabel({ start, end, keyspace }: RangeLabel): RangeLabel {
  return { start: escapeKey(fromLatin1(start)), end: escapeKey(fromLatin1(end)), keyspace };
}
