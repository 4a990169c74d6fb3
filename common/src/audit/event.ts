/**
 * What servers report to the audit log. No field may hold a value, a credential, or an error message that could quote
 * one.
 */
import { joinAddress } from "../address.js";
import type { Caller } from "../caller.js";

/**
 * After `condition_failed`, `denied` and `failed` nothing was changed. After `unknown` the call may have taken effect.
 */
export type AuditOutcome = "ok" | "condition_failed" | "denied" | "failed" | "unknown";

/** [start, end). An empty end is the end of the keyspace. */
export interface AuditRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

/** What a call acts on. */
export interface AuditTarget {
  readonly keyspace?: string | undefined;
  readonly keys?: readonly Uint8Array[] | undefined;
  readonly ranges?: readonly AuditRange[] | undefined;
  /** Set if the call was allowed, and only reads them. */
  readonly read?: true | undefined;
  /** Further arguments, each picked by name. Bytes are written as keys are. */
  readonly details?: Readonly<Record<string, unknown>> | undefined;
}

/** Who made a call. */
export interface AuditActor {
  /** The authenticated name; empty if there is none. */
  readonly user: string;
  readonly role?: string | undefined;
  /** The ID of the caller's cluster, if that is a guest of this PD. */
  readonly guest?: number | undefined;
  /** A name that the caller gave, and is not known to have proved. */
  readonly claimedUser?: string | undefined;
  /** The common name of the client's certificate, where a token or password gave `user`. */
  readonly certificate?: string | undefined;
  /** NAMESPACE/NAME. */
  readonly serviceAccount?: string | undefined;
  /** The person, job or ServiceAccount that acts as `user`, as history names it. */
  readonly author?: string | undefined;
  readonly address: string;
}

/** How a call ended. */
export interface AuditResult {
  readonly outcome: AuditOutcome;
  readonly code?: string | undefined;
  /** A constant string, never text built from the request. */
  readonly reason?: string | undefined;
  readonly revision?: number | undefined;
  /** The version of all values that the call wrote. */
  readonly version?: string | undefined;
  /** In place of `version`: one for each of `keys`. Null for a deletion, or if it is not known. */
  readonly versions?: readonly (string | null)[] | undefined;
}

/** One line of the audit log. */
export interface AuditEvent extends AuditActor, AuditTarget, AuditResult {
  readonly api: "native" | "etcd" | "http";
  readonly operation: string;
}

/** The sink for audit events. A process has one only while auditing is on. */
export interface AuditLog {
  /** Whether every read of keys gets a line. Default: only bulk reads and refusals do. */
  readonly includesReads?: boolean;
  /** Never blocks or throws, and keeps no reference to the event. */
  record(event: AuditEvent): void;
}

/** Lines since the process started. */
export interface AuditCounts {
  readonly written: number;
  readonly dropped: number;
}

/** The actor of a native call. Without TLS (cluster 0) only stores and PD members prove a name. */
export function auditActorOf(from: { readonly remote: string; readonly caller?: Caller | undefined }): AuditActor {
  const { caller, remote } = from;
  // gRPC omits the brackets of an IPv6 address.
  const [, host, port] = /^([^[]*:.*):(\d+)$/.exec(remote) ?? [];
  const address = host === undefined ? remote : auditAddressOf({ remoteAddress: host, remotePort: Number(port) });
  if (caller === undefined || (caller.clusterId === 0 && caller.role === "admin")) return { user: "", address };
  const guest = caller.isGuest === true ? caller.clusterId : undefined;
  return { user: caller.name, role: caller.role, guest, address, ...(caller.author && { author: caller.author }) };
}

/** A socket's peer as host:port, with IPv4 in its usual form on a dual-stack listener too. Empty if it is unknown. */
export function auditAddressOf(socket: {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}): string {
  const host = socket.remoteAddress?.replace(/^::ffff:(?=\d+\.)/, "") ?? "";
  if (socket.remotePort === undefined) return host;
  return joinAddress(host, socket.remotePort);
}
