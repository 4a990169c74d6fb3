/** Reads URLs as bytes. The usual decoders refuse or replace whatever is not UTF-8, but a key may be any bytes. */
import { Problem } from "./problem.js";

const KEY_PATH = /^(\/v1\/(?:kv|sequences|locks)\/)([^?]*)/;

/** Returns one character per byte. `what` names the text in the error. */
export function percentDecode(text: string, what: string): string {
  if (!text.includes("%")) return text;
  return text.replace(/%([0-9a-f]{2})?/gi, (_, hex: string | undefined) => {
    if (hex !== undefined) return String.fromCharCode(Number.parseInt(hex, 16));
    throw new Problem("INVALID_ARGUMENT", `${what} has a % without two hex digits: write a percent sign as %25`);
  });
}

/** Replaces the key with the text `{key}`, so that the router never decodes it. */
export const withoutKey = (url: string): string => url.replace(KEY_PATH, "$1{key}");

/** The key in a URL's path; empty if it has none. */
export const keyInPath = (url: string): Buffer =>
  Buffer.from(percentDecode(KEY_PATH.exec(url)?.[2] ?? "", "the key"), "latin1");
