/** Validates a request's decoded headers, and extracts what Connection needs to start a call. */
import { MAX_HOST_LENGTH, type Call, type Status } from "../call.js";
import { CODE } from "../status.js";
import type { Field } from "./hpack.js";
import { PER_CALL } from "./limits.js";

export interface RequestHead extends Pick<Call, "path" | "token" | "host" | "requiresLeader" | "timeoutMs"> {
  /** False for a request to the JSON gateway, or for a health or metrics page. */
  readonly isGrpc: boolean;
  readonly method: string;
  readonly hasOrigin: boolean;
  /** The `grpc-encoding` header. */
  readonly encoding: string;
}

/** The response to a request that is valid HTTP but cannot be served. */
export interface Refusal extends Status {
  readonly httpStatus: number;
}

/** Each must come exactly once. */
const REQUIRED = { method: 1, scheme: 2, path: 4, all: 7 } as const;
const AUTHORITY = 8;
const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

/** RFC 9113, sections 8.2 and 8.3. Returns literals, which are compared faster than decoded names. */
function classify({ name, value }: Field): string {
  switch (name) {
    case "grpc-timeout":
      return "timeout";
    case ":method":
      return "method";
    case ":scheme":
      return "scheme";
    case ":path":
      return value === "" ? "malformed" : "path";
    case ":authority":
      return "authority";
    case "content-type":
      return /^application\/grpc(?:$|[+;])/.test(value) ? "grpc" : "other";
    case "grpc-encoding":
      return "encoding";
    case "origin":
      return "origin";
    case "token":
    case "grpc-metadata-token":
      return "token";
    case "authorization":
      return "authorization";
    case "hasleader":
    case "grpc-metadata-hasleader":
      return value === "true" ? "leader" : "other";
    case "te":
      return value === "trailers" ? "other" : "malformed";
    case "connection":
      return "malformed";
    default:
      return /^[!-9;-@[-~]+$/.test(name) ? "other" : "malformed";
  }
}

function pseudoBitOf(kind: string): number {
  if (kind === "method") return REQUIRED.method;
  if (kind === "scheme") return REQUIRED.scheme;
  if (kind === "path") return REQUIRED.path;
  return kind === "authority" ? AUTHORITY : 0;
}

/** NaN if it is malformed. */
export function timeoutMsOf(text: string): number {
  return /^\d{1,8}.$/.test(text) ? parseInt(text, 10) * (UNIT_MS[text.charAt(text.length - 1)] ?? NaN) : NaN;
}

/** Returns undefined if the request is malformed by HTTP/2's rules. */
export function readHead(fields: readonly Field[]): RequestHead | Refusal | undefined {
  const head = {
    path: "",
    token: "",
    host: "",
    requiresLeader: false,
    timeoutMs: Infinity,
    isGrpc: false,
    method: "",
    hasOrigin: false,
    encoding: "",
  };
  let authorization = "";
  let pseudoBits = 0;
  let isPastPseudo = false;
  for (const field of fields) {
    const kind = (field.kind ??= classify(field));
    const bit = pseudoBitOf(kind);
    if (bit === 0) isPastPseudo = true;
    else if (isPastPseudo || (pseudoBits & bit) !== 0) return undefined;
    pseudoBits |= bit;
    if (kind === "path") head.path = field.value;
    else if (kind === "method") head.method = field.value;
    else if (kind === "authority" && field.value.length <= MAX_HOST_LENGTH) head.host = field.value;
    else if (kind === "grpc") head.isGrpc = true;
    else if (kind === "timeout") head.timeoutMs = timeoutMsOf(field.value);
    else if (kind === "leader") head.requiresLeader = true;
    else if (kind === "token") head.token ||= field.value;
    else if (kind === "authorization") authorization ||= field.value;
    else if (kind === "encoding") head.encoding = field.value;
    else if (kind === "origin") head.hasOrigin = true;
    else if (kind === "malformed") return undefined;
  }
  head.token ||= authorization;
  if ((pseudoBits & REQUIRED.all) !== REQUIRED.all) return undefined;
  if (head.isGrpc && head.method !== "POST")
    return { httpStatus: 405, code: CODE.internal, message: "a gRPC call must use POST" };
  const refusal = checkHead(head, head.encoding.length + head.method.length);
  return head.isGrpc && refusal?.code === CODE.resourceExhausted ? { ...refusal, httpStatus: 200 } : (refusal ?? head);
}

/** The checks that HTTP/1.1 and HTTP/2 share. `otherBytes` counts further headers that the call retains. */
export function checkHead(head: Pick<Call, "path" | "token" | "timeoutMs">, otherBytes = 0): Refusal | undefined {
  if (Number.isNaN(head.timeoutMs)) return { httpStatus: 400, code: CODE.internal, message: "malformed grpc-timeout" };
  const retainedBytes = head.path.length + head.token.length + otherBytes;
  if (retainedBytes <= PER_CALL.retainedHeaderBytes) return undefined;
  const message = `path and token have ${retainedBytes} bytes; at most ${PER_CALL.retainedHeaderBytes} are allowed`;
  return { httpStatus: 431, code: CODE.resourceExhausted, message };
}
