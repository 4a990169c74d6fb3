/**
 * The first bytes of a connection: without TLS perhaps the line `KEYSPACE name`, then HTTP/2's preface or one request of HTTP/1.1. Of that only the first
 * line counts: no header changes a page, and the connection ends with the answer.
 */
import type { Page } from "../call.js";
import { PER_CALL } from "./limits.js";
import { NOT_SERVED } from "./request-head.js";

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const NAMING = "KEYSPACE ";
const GET = "GET /";
const MAX_LINE_BYTES = 128;
const PHRASES: Readonly<Record<number, string>> = {
  200: "OK",
  400: "Bad Request",
  404: "Not Found",
  405: "Method Not Allowed",
  431: "Request Header Fields Too Large",
  503: "Service Unavailable",
};

export type Greeting =
  | { readonly kind: "unfinished" }
  | { readonly kind: "refused"; readonly page: Page }
  | { readonly kind: "get"; readonly keyspace: string | undefined; readonly target: string }
  /** `rest`: what follows the preface. */
  | { readonly kind: "http2"; readonly keyspace: string | undefined; readonly rest: Buffer };

const UNFINISHED: Greeting = { kind: "unfinished" };

function refused(httpStatus: number, why = NOT_SERVED): Greeting {
  return { kind: "refused", page: { httpStatus, type: "text/plain", body: `${why}\n` } };
}

export function http1Answer({ httpStatus, type, body }: Page): string {
  return [
    `HTTP/1.1 ${httpStatus} ${PHRASES[httpStatus] ?? ""}`,
    "Allow: GET",
    `Content-Type: ${type}`,
    `Content-Length: ${Buffer.byteLength(body)}`,
    "Connection: close",
    "",
    body,
  ].join("\r\n");
}

/** Judges all that has come so far. The keyspace's line and `PER_CALL.http1HeadBytes` always settle it. */
export function readGreeting(bytes: Buffer, mayNameKeyspace: boolean): Greeting {
  const text = bytes.toString("latin1", 0, MAX_LINE_BYTES);
  const isNamed = mayNameKeyspace && NAMING.startsWith(text.slice(0, NAMING.length));
  const start = isNamed ? text.indexOf("\n") + 1 : 0;
  if (isNamed && start === 0) return text.length < MAX_LINE_BYTES ? UNFINISHED : refused(400);
  const keyspace = isNamed ? text.slice(NAMING.length, start - 1) : undefined;
  const first = bytes.toString("latin1", start, start + PREFACE.length);
  if (first === PREFACE) return { kind: "http2", keyspace, rest: bytes.subarray(start + PREFACE.length) };
  if (first.startsWith(GET)) return readGet(bytes.toString("latin1", start, start + PER_CALL.http1HeadBytes), keyspace);
  if (PREFACE.startsWith(first) || GET.startsWith(first)) return UNFINISHED;
  return refused(/^[A-Z]+ \//.test(first) ? 405 : 400);
}

function readGet(head: string, keyspace: string | undefined): Greeting {
  const most = PER_CALL.http1HeadBytes;
  if (!/\n\r?\n/.test(head))
    return head.length < most ? UNFINISHED : refused(431, `a request's head may have ${most} bytes`);
  const target = /^GET ([!-~]+) HTTP\/1\.[01]\r?\n/.exec(head)?.[1];
  return target === undefined ? refused(400) : { kind: "get", keyspace, target };
}
