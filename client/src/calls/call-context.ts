/**
 * What the data calls share: their dependencies, and helpers that submit an operation, encode its command and decode
 * its result.
 */
import { RheaError, type Clock, type Scheduler, errorFromWire } from "@rhea/common";
import {
  type APPLIER,
  Command,
  CommandKind,
  CommandResult,
  IDEMPOTENCY,
  LIMITS,
  isIdempotencyKey,
  maxKeysOf,
  toBytes,
  type CallerIdentity,
  type CommandInit,
  type KvResult,
  type ReadResult,
} from "@rhea/proto";
import type { KnownCluster } from "../known-cluster.js";
import { timeoutOf, type CallOptions, type ClientOptions } from "../options.js";
import type { Router } from "../routing/router.js";
import { Operation, type OperationInit, type Response, type WriteIdentity } from "../sending/operation.js";
import type { Sender } from "../sending/sender.js";

/** Shared by the calls of one client. Pass the object itself, not a copy: per-client caches are keyed by it. */
export interface CallContext {
  readonly sender: Sender;
  readonly router: Router;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly cluster: KnownCluster;
  readonly options: ClientOptions;
  /** Whether grants may limit the caller. */
  readonly mayBeUser?: boolean | undefined;
  /** Closed with the client, because their timers would keep the process alive. */
  readonly openSnapshots: Set<{ close(): Promise<void> }>;
}

/** A command without the client id and sequence number that deduplicate it. */
export type CommandBody = Omit<CommandInit, "clientId" | "seq" | "lowestOutstanding" | "issuedAt">;

export const EARLIER_MS = Symbol("earlierMs");

/** The options of a later step of a call. Its `timeoutMs` is the time that the call has left. */
export interface StepOptions extends CallOptions {
  /** The time that the call has used, so that a timeout's message can give the total. */
  readonly [EARLIER_MS]?: number;
  readonly [APPLIER]?: string | undefined;
  readonly [IDEMPOTENCY]?: CallerIdentity | undefined;
}

export const idempotencyOf = (options: StepOptions | undefined): CallerIdentity | undefined => options?.[IDEMPOTENCY];

export function submit(ctx: CallContext, operation: Operation, options: StepOptions | undefined): void {
  operation.earlierMs = options?.[EARLIER_MS] ?? 0;
  operation.traceparent = options?.traceparent ?? undefined;
  operation.idempotency = idempotencyOf(options);
  ctx.sender.submit(operation, timeoutOf(options, ctx.options.timeoutMs), options?.signal ?? undefined);
}

/** An operation whose decoded result is a `T`. */
export type Request<T> = Omit<OperationInit, "resolve" | "reject" | "decode"> & {
  readonly decode: (result: KvResult, operation: Operation) => T;
};

/** Submits one operation, and resolves with its decoded result. */
export function send<T>(ctx: CallContext, request: Request<T>, options: CallOptions | undefined): Promise<T> {
  return new Promise((resolve, reject) => submit(ctx, new Operation({ ...request, resolve, reject }), options));
}

/** Whoever settles the operation that gets it must release the seq. */
function newIdentity({ sender: { sessions }, clock }: CallContext): WriteIdentity {
  const session = sessions.current(clock.monotonicMs());
  return { session, seq: session.begin(), issuedAt: Math.floor(clock.wallMs() + sessions.clockErrorMs) };
}

/**
 * Encodes a write with the operation's identity: the session and sequence number by which stores deduplicate it. An
 * existing identity is kept, because an earlier attempt may have been applied. A field that is not copied here is not
 * sent. Throws BATCH_TOO_LARGE. `putAll` and `deleteAll` rely on that code to fall back to batches.
 */
export function encodeCommand(ctx: CallContext, operation: Operation, body: CommandBody): void {
  const keys = body.entries?.length ?? 0;
  const maxKeys = maxKeysOf(body.kind);
  if (keys > maxKeys)
    throw new RheaError(
      "BATCH_TOO_LARGE",
      `${operation.name}: ${keys} keys in one command, ${maxKeys} are allowed: send it in parts`,
    );
  const given = operation.idempotency;
  if (isIdempotencyKey(given)) {
    const { id: clientId, issuedAt, fingerprint, isProvisional: provisional } = given;
    setCommand(operation, { ...body, clientId, issuedAt, idempotency: { fingerprint, provisional } });
    return;
  }
  const { session, seq, issuedAt } = given
    ? { session: given.session, seq: given.seq, issuedAt: given.session.issuedAt }
    : (operation.identity ??= newIdentity(ctx));
  const init: CommandInit = {
    kind: body.kind,
    clientId: session.clientId,
    seq,
    lowestOutstanding: session.lowestOutstanding,
    issuedAt,
    key: body.key,
    lock: body.lock,
    ifRevision: body.ifRevision,
    procedure: body.procedure,
    handler: body.handler,
    value: body.value,
    expect: body.expect,
    endKey: body.endKey,
    openStart: body.openStart,
    openEnd: body.openEnd,
    entries: body.entries,
    step: body.step,
    ttlMs: body.ttlMs,
    clearTtl: body.clearTtl,
    crossRegion: body.crossRegion,
    withRevisions: body.withRevisions,
    applier: body.applier,
  };
  setCommand(operation, init);
}

/** Encodes a command without adding an identity. Throws BATCH_TOO_LARGE. */
export function setCommand(operation: Operation, init: CommandInit): void {
  const bytes = toBytes(Command, init);
  // A mirrored row of an etcd keyspace may be larger.
  if (bytes.length > LIMITS.commandBytes && init.kind !== CommandKind.CMD_MIRROR) {
    throw new RheaError(
      "BATCH_TOO_LARGE",
      `${operation.name}: ${bytes.length} bytes in one command, ${LIMITS.commandBytes} (8 MiB) are allowed: send it in parts`,
    );
  }
  operation.command = bytes;
}

/** Reads the outcome of a command. Throws the error that it had at apply. */
export function commandResult(result: Response, operation?: Operation): CommandResult {
  const decoded = result.decoded ?? CommandResult.decode(result.commandResult);
  if (decoded.repeated && isIdempotencyKey(operation?.idempotency)) operation.idempotency.onRepeat?.();
  if (decoded.error !== null) throw errorFromWire(decoded.error);
  return decoded;
}

export function readResult(result: KvResult): ReadResult {
  if (result.read !== null) return result.read;
  throw new RheaError("INTERNAL", "a store answered a read with something else");
}
