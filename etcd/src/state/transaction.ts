/**
 * Executes etcd's Range, Put, DeleteRange and Txn. Nothing is written until all comparisons are evaluated and the
 * chosen operations are validated. Writes run at apply on every replica, so changing what they accept or store needs a
 * feature level.
 */
import { CompareResult, CompareTarget, type Compare } from "@rhea/proto/etcd";
import type { PrefetchPriority } from "../host.js";
import { IdMap } from "../id-map.js";
import type { Reply } from "../replies/reply.js";
import { ERRORS } from "../status.js";
import { STEP_KEYS, keyCounter, type Work } from "../work.js";
import { exceedsCostLimit } from "./txn-cost.js";
import { liveAt, type Version } from "./key-index.js";
import type { KeyspaceState } from "./keyspace-state.js";
import { eachLive, range, requireRevision } from "./range.js";
import type { Operation, OperationOf, Transaction } from "./requests.js";
import type { Authorizer } from "./authorizer.js";
import { ROW_OVERHEAD } from "./rows.js";
import { single } from "./span.js";
import { prefetchBatches } from "./version-prefetcher.js";

/** The fields of a ResponseOp. */
const RESPONSE_FIELD = { range: 1, put: 2, delete: 3, txn: 4 } as const;
/** Deletions between two yields. */
const STEP_DELETIONS = 32;
/**
 * Limits the bytes that one request writes, since a short `ignore_value` put can copy a whole value. All replicas must
 * use the same number.
 */
const MAX_GROWTH = 16 << 20;
const ABSENT = { revision: 0, createRevision: 0, count: 0, lease: 0n } as const;

/** An operation with its comparisons decided. */
type Step =
  | Exclude<Operation, Transaction>
  | { readonly kind: "txn"; readonly succeeded: boolean; readonly steps: readonly Step[] };

/** The execution state of one request. */
export interface Run {
  readonly state: KeyspaceState;
  readonly authorizer: Authorizer;
  /** The revision of its comparisons, and of its reads before its first write. */
  readonly revision: number;
  /** True if it runs as part of apply, and so blocks the log. */
  readonly isApplied: boolean;
  /** The feature level of its entry; 0 outside apply. */
  readonly featureLevel: number;
  /** The oldest revision that it has read. */
  oldest: number;
  /** Bytes that its puts will add. */
  growth: number;
  hasWritten: boolean;
}

/** Only apply passes a `featureLevel`. */
export function beginRun(state: KeyspaceState, authorizer: Authorizer, featureLevel?: number): Run {
  const { revision } = state;
  const isApplied = featureLevel !== undefined;
  return {
    state,
    authorizer,
    revision,
    isApplied,
    featureLevel: featureLevel ?? 0,
    oldest: revision,
    growth: 0,
    hasWritten: false,
  };
}

/** Prefetches one batch of the values that {@link execute} may compare or copy, except those of key ranges. */
export function prefetchOperands(
  state: KeyspaceState,
  operation: Operation,
  priority: PrefetchPriority,
): Promise<void> | undefined {
  const keys = operandKeys(operation);
  if (keys.length === 0) return undefined;
  const [batch = []] = prefetchBatches(
    keys.slice(0, STEP_KEYS).flatMap((key) => liveAt(state.index.get(key), Infinity) ?? []),
  );
  return state.prefetcher.load(batch, priority);
}

function operandKeys(operation: Operation, keys: string[] = []): string[] {
  if (operation.kind === "put" && operation.request.ignoreValue) keys.push(operation.span.start);
  if (operation.kind !== "txn") return keys;
  for (const { span, request } of operation.compares)
    if (span.isSingle && request.target === CompareTarget.VALUE) keys.push(span.start);
  for (const inner of operation.success) operandKeys(inner, keys);
  for (const inner of operation.failure) operandKeys(inner, keys);
  return keys;
}

/**
 * Executes an operation and writes its response, without a header. Without `reply`, as on followers, ranges are
 * skipped.
 */
export function* execute(run: Run, operation: Operation, reply: Reply | undefined): Work<void> {
  if (!run.authorizer.isRoot) yield* authorize(run, operation);
  if (run.isApplied && operation.kind === "txn" && (yield* exceedsCostLimit(run.state, operation)))
    throw ERRORS.txnTooCostly;
  // etcd looks at the lease of a put first, unless it is inside a transaction.
  if (operation.kind === "put") requireGranted(run.state, operation.request.lease);
  const step = operation.kind === "txn" ? yield* decide(run, operation) : check(run, operation);
  if (run.growth > MAX_GROWTH) throw ERRORS.requestTooLarge;
  if (run.growth > 0) run.state.requireQuota(run.growth, run.featureLevel);
  yield* executeStep(run, step, reply);
  if (run.hasWritten) run.state.endRevision();
}

/**
 * Checks both branches, so that the result reveals nothing about unreadable data. Each lease is checked only once,
 * because this blocks apply.
 */
export function* authorize(run: Run, operation: Operation, checkedLeases = new IdMap<true>()): Work<void> {
  const { authorizer, state } = run;
  if (operation.kind === "txn") {
    for (const { span } of operation.compares) authorizer.requireRead(span);
    for (const inner of [...operation.success, ...operation.failure]) yield* authorize(run, inner, checkedLeases);
    yield;
    return;
  }
  if (operation.kind !== "range") authorizer.requireWrite(operation.span);
  if (operation.kind === "range" || operation.request.prevKv) authorizer.requireRead(operation.span);
  if (operation.kind !== "put" || checkedLeases.has(operation.request.lease)) return;
  checkedLeases.set(operation.request.lease, true);
  yield* requireLease(state, authorizer, operation.request.lease);
}

/** Using a lease requires write permission on all its keys. */
export function* requireLease(state: KeyspaceState, authorizer: Authorizer, id: bigint): Work<void> {
  authorizer.requireUser();
  if (authorizer.isRoot) return;
  const shouldYield = keyCounter();
  for (const { key } of state.leases.get(id)?.keys ?? []) {
    authorizer.requireWrite(single(key));
    if (shouldYield(key)) yield;
  }
}

function* decide(run: Run, { compares, success, failure }: Transaction): Work<Step> {
  let succeeded = true;
  for (const { span, request } of compares) {
    const byValue = request.target === CompareTarget.VALUE;
    let result: boolean | undefined;
    const visit = (_: string, version: Version) => (result = holds(request, difference(run.state, request, version)));
    yield* eachLive(run.state, span, run.revision, visit, byValue ? 1 : STEP_KEYS);
    succeeded = result ?? (!byValue && holds(request, difference(run.state, request, undefined)));
    if (byValue || !span.isSingle) yield;
    if (!succeeded) break;
  }
  const steps: Step[] = [];
  for (const one of succeeded ? success : failure)
    steps.push(one.kind === "txn" ? yield* decide(run, one) : check(run, one));
  return { kind: "txn", succeeded, steps };
}

function difference(state: KeyspaceState, compare: Compare, version: Version | undefined): number {
  const { revision, createRevision, count, lease } = version ?? ABSENT;
  switch (compare.target) {
    case CompareTarget.VERSION:
      return count - compare.version;
    case CompareTarget.CREATE:
      return createRevision - compare.createRevision;
    case CompareTarget.MOD:
      return revision - compare.modRevision;
    case CompareTarget.LEASE:
      return Number(lease - compare.lease);
    case CompareTarget.VALUE:
      return version === undefined ? 0 : Buffer.compare(state.valueOf(version), compare.value);
    default:
      return 0;
  }
}

function holds({ result }: Compare, order: number): boolean {
  switch (result) {
    case CompareResult.EQUAL:
      return order === 0;
    case CompareResult.NOT_EQUAL:
      return order !== 0;
    case CompareResult.GREATER:
      return order > 0;
    case CompareResult.LESS:
      return order < 0;
    default:
      return true;
  }
}

function check(run: Run, operation: Exclude<Operation, Transaction>): Step {
  const { state } = run;
  if (operation.kind === "range") {
    const { revision } = operation.request;
    requireRevision(state, revision, run.revision);
    if (revision > 0) run.oldest = Math.min(run.oldest, revision);
  } else if (operation.kind === "put") {
    const { key, value, lease, ignoreValue, ignoreLease } = operation.request;
    const kept = ignoreValue || ignoreLease ? liveAt(state.index.get(operation.span.start), run.revision) : undefined;
    if ((ignoreValue || ignoreLease) && kept === undefined) throw ERRORS.keyNotFound;
    requireGranted(state, lease);
    run.growth += ROW_OVERHEAD + 2 * key.length + (ignoreValue ? (kept?.size ?? 0) : value.length);
  }
  return operation;
}

function requireGranted({ leases }: KeyspaceState, lease: bigint): void {
  if (lease !== 0n && !leases.has(lease)) throw ERRORS.leaseNotFound;
}

const presentOf = (run: Run): number => run.revision + Number(run.hasWritten);

function* executeStep(run: Run, step: Step, reply: Reply | undefined): Work<void> {
  switch (step.kind) {
    case "range":
      if (reply !== undefined) yield* range(run.state, step, presentOf(run), reply);
      return;
    case "put":
      put(run, step, reply);
      return;
    case "delete":
      yield* deleteRange(run, step, reply);
      return;
    case "txn":
      reply?.number(2, Number(step.succeeded));
      for (const [at, inner] of step.steps.entries()) {
        if (at > 0) yield;
        const response = reply?.inner();
        yield* executeStep(run, inner, response);
        if (reply === undefined || response === undefined) continue;
        response.field(1, reply.inner().number(3, inner.kind === "txn" ? 0 : presentOf(run)));
        reply.field(3, reply.inner().field(RESPONSE_FIELD[inner.kind], response));
      }
  }
}

function put(run: Run, { span, request }: OperationOf<"put">, reply: Reply | undefined): void {
  const { state } = run;
  const before = liveAt(state.index.get(span.start), Infinity);
  // Read at the transaction's starting revision, because an earlier operation may have deleted the key since `check`.
  const kept =
    request.ignoreValue || request.ignoreLease ? liveAt(state.index.get(span.start), run.revision) : undefined;
  const value = request.ignoreValue && kept !== undefined ? state.valueOf(kept) : request.value;
  state.put(span.start, value, request.ignoreLease ? (kept?.lease ?? 0n) : request.lease, before);
  run.hasWritten = true;
  if (request.prevKv && before !== undefined) reply?.field(2, before);
}

function* deleteRange(run: Run, { span, request }: OperationOf<"delete">, reply: Reply | undefined): Work<void> {
  let deleted = 0;
  const visit = (key: string, version: Version): boolean => {
    run.state.delete(key);
    run.hasWritten = true;
    if (request.prevKv) reply?.field(3, version);
    return ++deleted > 0;
  };
  yield* eachLive(run.state, span, Infinity, visit, STEP_DELETIONS);
  reply?.number(2, deleted);
}
