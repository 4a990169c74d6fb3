/**
 * Detects the protocol from a connection's first bytes: without TLS an optional line `KEYSPACE name`, then the HTTP/2
 * preface or an HTTP/1.1 request.
 */

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const KEYSPACE_PREFIX = "KEYSPACE ";
const NOT_SERVED = "this port speaks gRPC and HTTP: use etcdctl or another client of etcd's API v3\n";
const MAX_LINE_BYTES = 128;

export type Detection =
  | { readonly kind: "unfinished" }
  | { readonly kind: "refused"; readonly response: string }
  /** `rest` follows the HTTP/2 preface, or starts with the HTTP/1.1 request line. */
  | { readonly kind: "http1" | "http2"; readonly keyspace: string | undefined; readonly rest: Buffer };

const UNFINISHED: Detection = { kind: "unfinished" };

const REFUSED: Detection = {
  kind: "refused",
  response: [
    "HTTP/1.1 400 Bad Request",
    "Content-Type: text/plain",
    `Content-Length: ${NOT_SERVED.length}`,
    "Connection: close",
    "",
    NOT_SERVED,
  ].join("\r\n"),
};

/** `bytes` is all input so far. The keyspace line and 24 more bytes always decide. */
export function detectProtocol(bytes: Buffer, mayNameKeyspace: boolean): Detection {
  const text = bytes.toString("latin1", 0, MAX_LINE_BYTES);
  const isNamed = mayNameKeyspace && KEYSPACE_PREFIX.startsWith(text.slice(0, KEYSPACE_PREFIX.length));
  const start = isNamed ? text.indexOf("\n") + 1 : 0;
  if (isNamed && start === 0) return text.length < MAX_LINE_BYTES ? UNFINISHED : REFUSED;
  const keyspace = isNamed ? text.slice(KEYSPACE_PREFIX.length, start - 1) : undefined;
  const first = bytes.toString("latin1", start, start + PREFACE.length);
  if (first === PREFACE) return { kind: "http2", keyspace, rest: bytes.subarray(start + PREFACE.length) };
  if (/^[A-Z]{3,7} \//.test(first)) return { kind: "http1", keyspace, rest: bytes.subarray(start) };
  return PREFACE.startsWith(first) || /^[A-Z]{1,7} ?$/.test(first) ? UNFINISHED : REFUSED;
}
