/**
 * Detects the protocol from a connection's first bytes: without TLS an optional line `KEYSPACE name`, then the HTTP/2
 * preface or an HTTP/1.1 request.
 */
import type { Page } from "../call.js";

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const KEYSPACE_PREFIX = "KEYSPACE ";
const NOT_SERVED = "this port speaks gRPC and HTTP: use etcdctl or another client of etcd's API v3";
const MAX_LINE_BYTES = 128;
const PHRASES: Readonly<Record<number, string>> = {
  200: "OK",
  400: "Bad Request",
  404: "Not Found",
  405: "Method Not Allowed",
  431: "Request Header Fields Too Large",
  503: "Service Unavailable",
};

export type Detection =
  | { readonly kind: "unfinished" }
  | { readonly kind: "refused"; readonly page: Page }
  /** `rest` follows the HTTP/2 preface, or starts with the HTTP/1.1 request line. */
  | { readonly kind: "http1" | "http2"; readonly keyspace: string | undefined; readonly rest: Buffer };

const UNFINISHED: Detection = { kind: "unfinished" };

function refused(httpStatus: number, why = NOT_SERVED): Detection {
  return { kind: "refused", page: { httpStatus, type: "text/plain", body: `${why}\n` } };
}

export function http1Response({ httpStatus, type, body }: Page): string {
  return [
    `HTTP/1.1 ${httpStatus} ${PHRASES[httpStatus] ?? ""}`,
    `Content-Type: ${type}`,
    `Content-Length: ${Buffer.byteLength(body)}`,
    "Connection: close",
    "",
    body,
  ].join("\r\n");
}

/** `bytes` is all input so far. The keyspace line and 24 more bytes always decide. */
export function detectProtocol(bytes: Buffer, mayNameKeyspace: boolean): Detection {
  const text = bytes.toString("latin1", 0, MAX_LINE_BYTES);
  const isNamed = mayNameKeyspace && KEYSPACE_PREFIX.startsWith(text.slice(0, KEYSPACE_PREFIX.length));
  const start = isNamed ? text.indexOf("\n") + 1 : 0;
  if (isNamed && start === 0) return text.length < MAX_LINE_BYTES ? UNFINISHED : refused(400);
  const keyspace = isNamed ? text.slice(KEYSPACE_PREFIX.length, start - 1) : undefined;
  const first = bytes.toString("latin1", start, start + PREFACE.length);
  if (first === PREFACE) return { kind: "http2", keyspace, rest: bytes.subarray(start + PREFACE.length) };
  if (/^[A-Z]{3,7} \//.test(first)) return { kind: "http1", keyspace, rest: bytes.subarray(start) };
  return PREFACE.startsWith(first) || /^[A-Z]{1,7} ?$/.test(first) ? UNFINISHED : refused(400);
}
