/** The first bytes of a connection: without TLS perhaps the line `KEYSPACE name`, then HTTP/2's preface. */
import { GRPC_ONLY } from "./request-head.js";

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const NAMING = "KEYSPACE ";
const MAX_LINE_BYTES = 128;

export type Greeting =
  | { readonly kind: "unfinished" }
  /** HTTP/1.1, or anything else. */
  | { readonly kind: "foreign" }
  /** `rest`: what follows the preface. */
  | { readonly kind: "http2"; readonly keyspace: string | undefined; readonly rest: Buffer };

/** For a greeting that is foreign. */
export const HTTP1_ANSWER = [
  "HTTP/1.1 505 HTTP Version Not Supported",
  "Content-Type: text/plain",
  `Content-Length: ${GRPC_ONLY.length + 1}`,
  "Connection: close",
  "",
  `${GRPC_ONLY}\n`,
].join("\r\n");

/** Judges all that has come so far. Less than 160 bytes always settle it. */
export function readGreeting(bytes: Buffer, mayNameKeyspace: boolean): Greeting {
  const text = bytes.toString("latin1", 0, MAX_LINE_BYTES);
  const isNamed = mayNameKeyspace && NAMING.startsWith(text.slice(0, NAMING.length));
  const start = isNamed ? text.indexOf("\n") + 1 : 0;
  if (isNamed && start === 0) return { kind: text.length < MAX_LINE_BYTES ? "unfinished" : "foreign" };
  const preface = bytes.toString("latin1", start, start + PREFACE.length);
  if (preface !== PREFACE) return { kind: PREFACE.startsWith(preface) ? "unfinished" : "foreign" };
  const keyspace = isNamed ? text.slice(NAMING.length, start - 1) : undefined;
  return { kind: "http2", keyspace, rest: bytes.subarray(start + PREFACE.length) };
}
