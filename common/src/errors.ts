/** The one error class of Rhea and the one table of its codes. */
import { isError } from "./thrown.js";

/** Where a code goes: gRPC status, CLI exit code, and whether repeating the same request later can succeed. */
export interface ErrorCodeRow {
  /** gRPC status number. */
  readonly grpc: number;
  /**
   * Exit code of `rheactl` and of the processes. The operator takes 7 for a lost disk (its `EXIT_DISK_LOST`), so only
   * DISK_LOST and STALE_IDENTITY may have it.
   */
  readonly exit: number;
  readonly retryable: boolean;
  /** One line for the docs: when it is thrown. */
  readonly when: string;
}

/**
 * Every error code. Adding one: a row here, and it is known to wire, CLI and docs. Codes travel by name, and an older
 * process reads an unknown one as INTERNAL. The client retries a store's errors by its own table (retry-policy.ts), not
 * by `retryable`.
 */
export const ERROR_CODES = {
  INVALID_ARGUMENT: { grpc: 3, exit: 2, retryable: false, when: "a request or option is malformed or out of range" },
  INVALID_CONFIG: { grpc: 3, exit: 2, retryable: false, when: "a configuration file, flag or variable is wrong" },
  KEY_TOO_LARGE: { grpc: 3, exit: 2, retryable: false, when: "a key is empty or over 4096 bytes" },
  VALUE_TOO_LARGE: { grpc: 3, exit: 2, retryable: false, when: "a value is over 6 MiB" },
  BATCH_TOO_LARGE: { grpc: 3, exit: 2, retryable: false, when: "one atomic request has too many keys or bytes" },
  NOT_LEADER: {
    grpc: 9,
    exit: 4,
    retryable: true,
    when: "the peer asked does not lead the region; carries a hint where known",
  },
  LEADER_NOT_AVAILABLE: { grpc: 14, exit: 4, retryable: true, when: "the region has no leader at the moment" },
  REGION_NOT_FOUND: { grpc: 5, exit: 4, retryable: true, when: "the store has no such region" },
  EPOCH_NOT_MATCH: {
    grpc: 9,
    exit: 4,
    retryable: true,
    when: "the region was split or changed members; carries the current regions",
  },
  KEY_NOT_IN_REGION: { grpc: 11, exit: 4, retryable: true, when: "the key lies outside the region addressed" },
  SERVER_BUSY: { grpc: 8, exit: 4, retryable: true, when: "a bounded queue is full; carries retryAfterMs" },
  PROPOSAL_DROPPED: { grpc: 14, exit: 4, retryable: true, when: "raft dropped the proposal before it entered the log" },
  STALE_COMMAND: {
    grpc: 10,
    exit: 4,
    retryable: true,
    when: "leadership changed and the entry was certainly not committed at its index",
  },
  DISK_FULL: {
    grpc: 8,
    exit: 5,
    retryable: true,
    when: "free space is below the reserve; reads and deletes still work",
  },
  QUOTA_EXCEEDED: {
    grpc: 8,
    exit: 5,
    retryable: false,
    when: "the user stores more than its quota; reads, deletes, puts that grow no value, renewals and releases of locks still work",
  },
  POLICY_VIOLATION: {
    grpc: 9,
    exit: 1,
    retryable: false,
    when: "a RheaData's rule refuses the value, or its driftPolicy refuses the write of a declared key",
  },
  HISTORY_UNAVAILABLE: {
    grpc: 11,
    exit: 1,
    retryable: false,
    when: "history was not kept for the key at that time, or its version was trimmed or purged",
  },
  SEQUENCE_EXHAUSTED: {
    grpc: 11,
    exit: 1,
    retryable: false,
    when: "a sequence has fewer numbers left than were asked for; it ends at 2^53 - 1",
  },
  SESSION_EXPIRED: {
    grpc: 9,
    exit: 1,
    retryable: false,
    when: "the store no longer has a write's answer, or the client's clock is far off; it may have been applied",
  },
  IDEMPOTENCY_KEY_REUSED: {
    grpc: 9,
    exit: 1,
    retryable: false,
    when: "an HTTP request has the Idempotency-Key of another request; it was not applied",
  },
  IDEMPOTENCY_KEY_EXPIRED: {
    grpc: 9,
    exit: 1,
    retryable: false,
    when: "the result for an HTTP request's Idempotency-Key is no longer kept; an earlier attempt may have been applied",
  },
  CORRUPTION: { grpc: 15, exit: 6, retryable: false, when: "a checksum or a structural check of stored data failed" },
  DISK_LOST: { grpc: 9, exit: 7, retryable: false, when: "a known store or member came back without its identity" },
  STALE_IDENTITY: {
    grpc: 9,
    exit: 7,
    retryable: false,
    when: "a process has an older incarnation, or is another boot of the same one",
  },
  DISK_FAILED: { grpc: 13, exit: 8, retryable: false, when: "a write, fsync or batch failed; the process stops" },
  CLUSTER_MISMATCH: { grpc: 9, exit: 2, retryable: false, when: "two processes of different clusters met" },
  VERSION_UNSUPPORTED: {
    grpc: 9,
    exit: 2,
    retryable: false,
    when: "a format, command or protocol version is not supported",
  },
  CONF_CHANGE_BUSY: {
    grpc: 9,
    exit: 4,
    retryable: true,
    when: "another membership change of this group is in progress",
  },
  PERMISSION_DENIED: {
    grpc: 7,
    exit: 1,
    retryable: false,
    when: "the caller's certificate has no role or user that allows this, or does not match the identity it claims",
  },
  OPERATION_REFUSED: {
    grpc: 9,
    exit: 1,
    retryable: false,
    when: "an administrative request is unsafe or does not apply now; the message gives the numbers",
  },
  NOT_FOUND: { grpc: 5, exit: 1, retryable: false, when: "the named store, region, peer or operation does not exist" },
  ALREADY_EXISTS: { grpc: 6, exit: 1, retryable: false, when: "the thing to be created exists with other contents" },
  CONDITION_FAILED: {
    grpc: 9,
    exit: 1,
    retryable: false,
    when: "the key does not have the version that a write requires, or the lock not the token; nothing was written",
  },
  NOT_BOOTSTRAPPED: {
    grpc: 9,
    exit: 4,
    retryable: true,
    when: "the cluster has no first region yet, or waits for rheactl init",
  },
  PD_NOT_LEADER: {
    grpc: 9,
    exit: 4,
    retryable: true,
    when: "the PD member asked is not the leader; carries a hint where known",
  },
  PD_RECORDS_LOST: {
    grpc: 9,
    exit: 1,
    retryable: false,
    when: "PD has lost its records; the stores keep serving their data: run rheactl pd rebuild",
  },
  TRANSFER_FAILED: { grpc: 10, exit: 4, retryable: true, when: "leadership did not move in time" },
  LOCKED: { grpc: 9, exit: 3, retryable: false, when: "another process holds the data directory" },
  LOCK_HELD: {
    grpc: 10,
    exit: 3,
    retryable: false,
    when: "another acquirer held the lock until the time to wait was over",
  },
  LOCK_LOST: { grpc: 10, exit: 9, retryable: false, when: "the lease of a lock ended before its holder released it" },
  KEY_LOST: {
    grpc: 10,
    exit: 9,
    retryable: false,
    when: "a key that was kept alive is gone, or was not renewed in time",
  },
  INVALID_LOCK_ACQUIRER: {
    grpc: 9,
    exit: 9,
    retryable: false,
    when: "unlock was called by one who does not hold the lock, or no longer does",
  },
  COMPACTED: {
    grpc: 11,
    exit: 10,
    retryable: false,
    when: "a watch's position is older than the changes that are kept; carries the oldest valid position",
  },
  SNAPSHOT_EXPIRED: {
    grpc: 11,
    exit: 10,
    retryable: false,
    when: "a snapshot is closed or too old, or a store that held it is gone and the keys have changed; take a new one",
  },
  PROCEDURE_NOT_FOUND: {
    grpc: 5,
    exit: 2,
    retryable: false,
    when: "a store of the region lacks this version of the procedure, or has other code for it",
  },
  PROCEDURE_FAILED: {
    grpc: 10,
    exit: 1,
    retryable: false,
    when: "the procedure threw an error or went over a limit; it changed nothing",
  },
  UNAVAILABLE: { grpc: 14, exit: 4, retryable: true, when: "a connection could not be made or broke" },
  DEADLINE_EXCEEDED: {
    grpc: 4,
    exit: 4,
    retryable: false,
    when: "the call's time budget ran out; details say whether a write may have happened",
  },
  CANCELLED: { grpc: 1, exit: 130, retryable: false, when: "cancelled by the caller" },
  SHUTTING_DOWN: { grpc: 14, exit: 4, retryable: true, when: "the process or component is closing" },
  KUBE_NOT_FOUND: { grpc: 5, exit: 1, retryable: false, when: "a Kubernetes object does not exist" },
  KUBE_CONFLICT: {
    grpc: 10,
    exit: 4,
    retryable: true,
    when: "a Kubernetes object changed since it was read, or another manager owns the field",
  },
  KUBE_FORBIDDEN: {
    grpc: 7,
    exit: 1,
    retryable: false,
    when: "the Kubernetes API server refused the credentials, or they lack a permission",
  },
  KUBE_INVALID: {
    grpc: 3,
    exit: 2,
    retryable: false,
    when: "the Kubernetes API server refused an object or a request, for example a change of an immutable field",
  },
  KUBE_API: {
    grpc: 14,
    exit: 4,
    retryable: true,
    when: "the Kubernetes API server failed, or its answer makes no sense",
  },
  INTERNAL: { grpc: 13, exit: 70, retryable: false, when: "a bug: an invariant does not hold" },
} as const satisfies Record<string, ErrorCodeRow>;

export type ErrorCode = keyof typeof ERROR_CODES;

/** A region as error details carry it. Keys are raw bytes; an empty end key is the end of the keyspace. */
export interface RegionDetail {
  readonly regionId: number;
  readonly startKey: Uint8Array;
  readonly endKey: Uint8Array;
  readonly epoch: { readonly confVer: number; readonly version: number };
  readonly peers: readonly { readonly peerId: number; readonly storeId: number; readonly role: 0 | 1 | 2 | 3 }[];
}

/** Typed extras of an error; all optional. A protobuf `Error` carries only those that error-wire.ts copies. */
export interface ErrorDetails {
  /** The cause, for readers without credentials: it names no key, keyspace or identity. */
  readonly summary?: string;
  readonly regionId?: number;
  /** The regions that cover the request's range now, for EPOCH_NOT_MATCH and KEY_NOT_IN_REGION. */
  readonly currentRegions?: readonly RegionDetail[];
  /** Where the leader is believed to be, for NOT_LEADER. */
  readonly leader?: { readonly peerId: number; readonly storeId: number; readonly address?: string };
  /** Milliseconds after which a repetition makes sense: for SERVER_BUSY, and a refusal that ends by itself. */
  readonly retryAfterMs?: number;
  /** Whether a write that ended with this error may have been applied. */
  readonly maybeApplied?: boolean;
  /**
   * For UNAVAILABLE: one side of this process's connection did not accept the other's certificate. For
   * PERMISSION_DENIED: the caller's certificate is revoked or names no user. New files may mend either.
   */
  readonly isCertificateRefused?: boolean;
  /** For PERMISSION_DENIED: the client cannot log in to its gateway, so no other store would serve it either. */
  readonly isLoginRefused?: boolean;
  /**
   * For SESSION_EXPIRED: the attempt was refused only for its issue time, and can be retried with this one. Unix ms.
   */
  readonly issueAt?: number;
  /**
   * With `issueAt`: the region has forgotten no session for at least this long. No attempt of a younger call can have
   * been applied and forgotten.
   */
  readonly rememberedMs?: number;
  /** File and byte offset, for CORRUPTION. */
  readonly file?: string;
  readonly offset?: number;
  /** For CORRUPTION: the replica that has stopped may hold acknowledged writes that no other has. */
  readonly isOnlyCopy?: boolean;
  /** For CORRUPTION: the backup object does not exist. In a replicated bucket it may still arrive. */
  readonly isMissing?: boolean;
  /** The store must be replaced: this is the message without that advice. See `lostStore`. */
  readonly storeLoss?: string;
  /** For POLICY_VIOLATION: the key and the rule that refuses its value, without anything from the value. */
  readonly brokenRule?: string;
  /** For UNAVAILABLE: nothing listens at the address. */
  readonly isConnectionRefused?: boolean;
  /** For VERSION_UNSUPPORTED: the address does not serve the call at all. */
  readonly isUnknownCall?: boolean;
  /** For NOT_FOUND: the location has no backups at all. */
  readonly hasNoBackups?: boolean;
  /** For NOT_FOUND: the time of the last earlier restore point that has the keyspace, in RFC 3339. */
  readonly lastPointTime?: string;
  /** Position in a configuration file, 1-based. */
  readonly line?: number;
  readonly column?: number;
  /**
   * The answer of the Kubernetes API server, for the KUBE codes: HTTP status, `reason` and `message` of its Status
   * object.
   */
  readonly kube?: { readonly httpStatus: number; readonly reason: string; readonly message: string };
}

/** A registered symbol, so that it is the same in every installed copy of this module. */
const MARK = Symbol.for("rhea.error");

/** The error class for all expected failures. */
export class RheaError extends Error {
  static {
    Object.defineProperty(this.prototype, MARK, { value: true });
  }

  /**
   * Each installed package has a copy of these classes, and an application may use several. A subclass is known by its
   * errors' `name`.
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (!(isError(value) && MARK in value)) return false;
    return this === RheaError || value.name === this.name || Object.prototype.isPrototypeOf.call(this.prototype, value);
  }

  readonly code: ErrorCode;
  readonly details: ErrorDetails;

  constructor(code: ErrorCode, message: string, options: { details?: ErrorDetails; cause?: unknown } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = "RheaError";
    this.code = code;
    this.details = options.details ?? {};
  }

  /** Whether the same request may succeed when repeated. */
  get retryable(): boolean {
    return ERROR_CODES[this.code].retryable;
  }

  /** Turns anything thrown into a RheaError; what is not one becomes INTERNAL with the original as `cause`. */
  static from(thrown: unknown): RheaError {
    if (thrown instanceof RheaError) return thrown;
    const message = isError(thrown) ? thrown.message : String(thrown);
    return new RheaError("INTERNAL", message, { cause: thrown });
  }
}

/**
 * The error for a store whose disk is lost, stale or damaged. PD and the libraries, whose members are replaced by other
 * steps, give their own advice after `details.storeLoss`.
 */
export function lostStore(
  code: "CORRUPTION" | "DISK_LOST" | "STALE_IDENTITY",
  storeLoss: string,
  options: { advice?: string; details?: ErrorDetails; cause?: unknown } = {},
): RheaError {
  const { advice = "replace the store under a new name", details, cause } = options;
  return new RheaError(code, `${storeLoss}; ${advice}`, { details: { ...details, storeLoss }, cause });
}

/** The error for gRPC's UNIMPLEMENTED. */
export function unknownCall(what: string, cause?: unknown): RheaError {
  const message = `${what}: the other side does not know this call`;
  return new RheaError("VERSION_UNSUPPORTED", message, { details: { isUnknownCall: true }, cause });
}

/**
 * Whether an address does not serve the call at all: an older version, or a process of another kind that has taken the
 * address.
 */
export function isUnknownCall({ details }: RheaError): boolean {
  return details.isUnknownCall === true;
}

/**
 * Whether the address belongs to the wrong process: one of another cluster, or one that does not implement the method.
 */
export function isWrongEndpoint(error: RheaError): boolean {
  return error.code === "CLUSTER_MISMATCH" || isUnknownCall(error);
}

/** A violated invariant, which is a bug. It must stop the process. */
export class InvariantError extends RheaError {
  constructor(message: string, cause?: unknown) {
    super("INTERNAL", message, { cause });
    this.name = "InvariantError";
  }
}

/** Throws {@link InvariantError} unless `condition` holds. */
export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantError(message);
}

/** Whether `code` is a row of the table. */
export function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(ERROR_CODES, code);
}
