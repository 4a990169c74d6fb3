/**
 * The SDK parses every field of a response, and fails on one that is not in AWS's form, such as another server's dates.
 * So it gets only the fields that Rhea uses.
 */
import { Readable } from "node:stream";
import type { BufferedResponse } from "./http.js";

const RETAIN_UNTIL = "x-amz-object-lock-retain-until-date";
const USED_HEADERS = [
  "content-type",
  "date",
  "etag",
  "x-amz-bucket-region",
  "x-amz-delete-marker",
  "x-amz-object-lock-legal-hold",
  "x-amz-server-side-encryption",
  "x-amz-version-id",
];
const UNUSED_DATES = /<(LastModified|RestoreExpiryDate)\b[^<>]*?(?:\/>|>[^<]*<\/\1>)/g;

/** Takes RFC 3339, HTTP dates, and Unix time in seconds or milliseconds. Undefined for anything else. */
function toRfc3339(text = ""): string | undefined {
  const date = new Date(/^\d+$/.test(text) ? Number(text) * (text.length <= 10 ? 1_000 : 1) : text);
  return date.getTime() >= 0 && date.getUTCFullYear() <= 9_999 ? date.toISOString() : undefined;
}

export function trimResponse(response: BufferedResponse, isListing: boolean): BufferedResponse {
  const headers = Object.fromEntries(Object.entries(response.headers).filter(([name]) => USED_HEADERS.includes(name)));
  const lockedUntil = toRfc3339(response.headers[RETAIN_UNTIL]);
  if (lockedUntil !== undefined) headers[RETAIN_UNTIL] = lockedUntil;
  if (!isListing) return { ...response, headers };
  const bytes = Buffer.from(response.bytes.toString().replace(UNUSED_DATES, ""));
  return { ...response, headers, bytes, body: Readable.from(bytes) };
}
