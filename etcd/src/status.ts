/**
 * The errors of etcd's API. Clients compare their texts, so those that begin with `etcdserver:` are etcd's to the
 * letter.
 */
import { NOT_PRIMARY } from "@rhea/proto";
import type { Status } from "./call.js";

/** gRPC's codes. */
export const CODE = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const;

/** A call's error status. If a command throws it during apply, it is that command's result on every replica. */
export class EtcdError extends Error implements Status {
  readonly code: number;
  kind: string | undefined;

  constructor(code: number, message: string, kind?: string) {
    super(message);
    this.code = code;
    this.kind = kind;
  }
}

const etcd = (code: number, text: string): EtcdError => new EtcdError(code, `etcdserver: ${text}`);

/**
 * Tell these apart with {@link isOneOf}. Within a store, pass `misdirected` and `absent` on without copying or
 * wrapping: a copy loses its routing hint (replica-call.ts).
 */
export const ERRORS = {
  emptyKey: etcd(CODE.invalidArgument, "key is not provided"),
  keyNotFound: etcd(CODE.invalidArgument, "key not found"),
  valueProvided: etcd(CODE.invalidArgument, "value is provided"),
  leaseProvided: etcd(CODE.invalidArgument, "lease is provided"),
  tooManyOps: etcd(CODE.invalidArgument, "too many operations in txn request"),
  duplicateKey: etcd(CODE.invalidArgument, "duplicate key given in txn request"),
  invalidSort: etcd(CODE.invalidArgument, "invalid sort option"),
  requestTooLarge: etcd(CODE.invalidArgument, "request is too large"),
  compacted: etcd(CODE.outOfRange, "mvcc: required revision has been compacted"),
  futureRevision: etcd(CODE.outOfRange, "mvcc: required revision is a future revision"),
  noSpace: etcd(CODE.resourceExhausted, "mvcc: database space exceeded"),
  tooManyRequests: etcd(CODE.resourceExhausted, "too many requests"),

  leaseNotFound: etcd(CODE.notFound, "requested lease not found"),
  leaseExists: etcd(CODE.failedPrecondition, "lease already exists"),
  leaseTooLong: etcd(CODE.outOfRange, "too large lease TTL"),

  noRootUser: etcd(CODE.failedPrecondition, "root user does not exist"),
  noRootRole: etcd(CODE.failedPrecondition, "root user does not have root role"),
  userExists: etcd(CODE.failedPrecondition, "user name already exists"),
  userEmpty: etcd(CODE.invalidArgument, "user name is empty"),
  userNotFound: etcd(CODE.failedPrecondition, "user name not found"),
  roleExists: etcd(CODE.failedPrecondition, "role name already exists"),
  roleNotFound: etcd(CODE.failedPrecondition, "role name not found"),
  roleEmpty: etcd(CODE.invalidArgument, "role name is empty"),
  authFailed: etcd(CODE.invalidArgument, "authentication failed, invalid user ID or password"),
  noPassword: new EtcdError(CODE.unknown, "auth: authentication failed, password was given for no password user"),
  permissionNotGiven: etcd(CODE.invalidArgument, "permission not given"),
  permissionDenied: etcd(CODE.permissionDenied, "permission denied"),
  roleNotGranted: etcd(CODE.failedPrecondition, "role is not granted to the user"),
  permissionNotGranted: etcd(CODE.failedPrecondition, "permission is not granted to the role"),
  authNotEnabled: etcd(CODE.failedPrecondition, "authentication is not enabled"),
  streamTokenExpired: new EtcdError(CODE.unavailable, "rhea: this stream's auth token has expired: open a new stream"),
  invalidToken: etcd(CODE.unauthenticated, "invalid auth token"),
  invalidAuthChange: etcd(CODE.invalidArgument, "invalid auth management"),

  noLeader: etcd(CODE.unavailable, "no leader"),
  stopped: etcd(CODE.unavailable, "server stopped"),
  timeout: etcd(CODE.unavailable, "request timed out"),
  leaderFailed: etcd(CODE.unavailable, "request timed out, possibly due to previous leader failure"),
  connectionLost: etcd(CODE.unavailable, "request timed out, possibly due to connection lost"),
  deadline: new EtcdError(CODE.deadlineExceeded, "context deadline exceeded"),
  badTransferee: etcd(CODE.failedPrecondition, "bad leader transferee"),

  malformed: new EtcdError(CODE.internal, "grpc: error unmarshalling request"),
  txnTooCostly: new EtcdError(
    CODE.invalidArgument,
    "rhea: the ranges of this transaction cover too many keys, and nothing was done: use fewer, or read them in one that does not write",
  ),
  responseTooLarge: new EtcdError(
    CODE.resourceExhausted,
    "rhea: the answer is too large to be sent, though any write in the request was done: ask for fewer keys at a time",
  ),
  compactedDuringRead: new EtcdError(
    CODE.unavailable,
    "rhea: a compaction has overtaken this answer; any write in the request was done",
  ),
  slowConsumer: new EtcdError(CODE.unavailable, "rhea: this call's answers are not read, and others need the room"),
  shed: new EtcdError(
    CODE.unavailable,
    "rhea: a store is short of memory and has ended this keyspace's calls; a write may have been done",
  ),
  replicaGone: new EtcdError(
    CODE.unavailable,
    "rhea: the replica that served this call has gone; a write may have been done",
  ),
  accessChanged: new EtcdError(
    CODE.unavailable,
    "rhea: access to the keyspace has changed; a write may have been done",
  ),
  /**
   * The call had no effect, and later calls on its connection would fail too. The port makes the client reconnect, as
   * it may have a new certificate.
   */
  foreignCertificate: new EtcdError(CODE.unavailable, "rhea: the keyspace no longer trusts this certificate's CA"),
  /**
   * The call had no effect, and the store with the connection tries another replica. A client sees it only if a watch
   * that has begun cannot fail over.
   */
  misdirected: new EtcdError(CODE.unavailable, "rhea: this replica cannot serve the call"),
  absent: new EtcdError(CODE.notFound, "rhea: this keyspace does not exist: see rheactl keyspace list"),
  fenced: new EtcdError(CODE.unavailable, `rhea: ${NOT_PRIMARY}`),
  restoring: new EtcdError(CODE.unavailable, "rhea: the cluster is being restored; retry"),
  replacing: new EtcdError(
    CODE.unavailable,
    "rhea: this keyspace is being restored; retry, or run rheactl restore again if it was interrupted",
  ),
  /** UNAVAILABLE, so that clients that are switched over before it opens keep their watches and leases. */
  following: new EtcdError(CODE.unavailable, "rhea: this keyspace follows an etcd, and serves after its cutover"),
  loading: new EtcdError(CODE.failedPrecondition, "rhea: this keyspace is still being imported"),
} as const;
for (const [kind, error] of Object.entries(ERRORS)) error.kind = kind;

/** Whether the status is one of these `ERRORS`, or a copy, as from another store. */
export function isOneOf({ kind }: Status, ...errors: EtcdError[]): boolean {
  return kind !== undefined && errors.some((error) => error.kind === kind);
}

/** Whether etcd defines the status's text, which then is the code that its clients compare. */
export const hasEtcdText = ({ message }: Status): boolean => message.startsWith("etcdserver:");

/** The refusal behind a watcher's `cancel_reason`, if it is one. etcd's protocol has only the text. */
export function refusalOfWatcher(cancelReason: string): Status | undefined {
  const known = [ERRORS.permissionDenied, ERRORS.invalidToken, ERRORS.userEmpty].find(({ message }) =>
    cancelReason.endsWith(message),
  );
  return (
    known ??
    (cancelReason.includes("code = PermissionDenied") ? { code: CODE.permissionDenied, message: "" } : undefined)
  );
}

/** Decodes a request. Throws etcd's error for a malformed one. */
export function decode<T>(codec: { decode(bytes: Uint8Array): T }, bytes: Uint8Array): T {
  try {
    return codec.decode(bytes);
  } catch {
    throw ERRORS.malformed;
  }
}
