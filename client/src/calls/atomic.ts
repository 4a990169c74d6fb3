/**
 * `atomic`: builds a transaction and sends it as one command. The stores coordinate it, so a client that dies blocks
 * nothing.
 */
import { EMPTY_BYTES, RheaError } from "@rhea/common";
import { TRANSACTION_LIMITS, TxnOp, TxnResult, isIdempotencyKey, isRangeCheck } from "@rhea/proto";
import { isObject } from "../arguments/checks.js";
import { TRANSACTION_CALLS } from "../arguments/data-calls.js";
import { withChecks } from "../arguments/signature.js";
import { detach, encodeKey, encodeValue, type Key, type Value } from "../keys.js";
import type { CallOptions, TtlOptions } from "../options.js";
import { ReadCall } from "../snapshots/read-call.js";
import { checkRangeLimits, tokenCheck } from "../transactions/range-check.js";
import type { Version, VersionCondition } from "../version.js";
import { idempotencyOf, type CallContext } from "./call-context.js";
import { evaluateByRead, isPlainRead, type Evaluation } from "./read-only-transaction.js";
import {
  deleteOf,
  isWrite,
  keyCountOf,
  putOf,
  sendTransaction,
  ttlCheck,
  versionCheck,
  versionIn,
  withSettledTtls,
  type TransactionEntry,
} from "./transaction-command.js";

/** One grant of a lock: a `Lock`, a `Leadership`, or their two fields, passed to another process. */
export interface LockGrant {
  readonly key: Key;
  readonly fencingToken: number;
}

/** The check that refused a commit. */
export interface FailedCheck {
  /** Its position among the transaction's checks, in call order, from 0. */
  readonly index: number;
  /** For a range: its start. */
  readonly key: Buffer;
}

/** The options of {@link Transaction.commit}. */
export interface CommitOptions extends CallOptions {
  /** Default false. True: the result has `versions`. Across regions, that takes one more raft commit. */
  readonly versions?: boolean | undefined;
}

/** The versions that a transaction read and wrote, in call order. */
export interface TransactionVersions {
  /** Undefined for an absent key. */
  readonly gets: (Version | undefined)[];
  /** Undefined if the key was deleted again, or a failure interrupted a commit across regions after it took effect. */
  readonly puts: (Version | undefined)[];
}

/** The outcome of {@link Transaction.commit}. */
export interface TransactionResult {
  /** False if a check failed. Nothing was written then. */
  readonly ok: boolean;
  /** One for each `get`, in call order; undefined for an absent key. Empty unless `ok`. */
  readonly values: (Buffer | undefined)[];
  /** If `ok`, with the option `versions`. */
  readonly versions?: TransactionVersions;
  /** Unless `ok`: a check that failed. */
  readonly failedCheck?: FailedCheck;
}

/**
 * A transaction under construction. Each method adds an operation and returns the same object, or throws for an invalid
 * argument. Checks and gets see the state before the writes, in whatever order they were added. The last write of a key
 * wins.
 */
export interface Transaction {
  /** Requires the key to have this value or `{ version }`, or with undefined, to be absent. Needs only a read grant. */
  check(key: Key, value: Value | VersionCondition | undefined): Transaction;
  /**
   * Requires the lock to be held still with the fencing token that it has at this call. Nobody can acquire it between
   * the check and the commit. Needs a read grant.
   */
  checkLock(lock: LockGrant): Transaction;
  /**
   * Requires a range to have the same keys and versions as when `scanPage` with `forTransaction` gave this token. Needs
   * a read grant for the range.
   */
  checkRange(rangeToken: string): Transaction;
  /**
   * Requires the key to exist, and to expire within `maxTtlMs`. Unlike a version check, this notices a renewal. Needs
   * a read grant.
   */
  checkTtl(key: Key, maxTtlMs: number): Transaction;
  /** Adds the key's value to the result. Needs only a read grant. */
  get(key: Key): Transaction;
  /** By default the key keeps its expiry if the transaction checks or gets it, and otherwise becomes permanent. */
  put(key: Key, value: Value, options?: TtlOptions): Transaction;
  delete(key: Key): Transaction;
  /**
   * Applies all operations or none, at most once for each call. Rejects with BATCH_TOO_LARGE beyond
   * {@link TRANSACTION_LIMITS}, which changes nothing, and otherwise as any write does.
   */
  commit(options?: CommitOptions): Promise<TransactionResult>;
}

/** The client's call for transactions. */
export interface AtomicCalls {
  /**
   * Begins a strictly serializable transaction on keys of any regions. Nothing is sent before `commit`.
   */
  atomic(): Transaction;
}

function checkLimit(what: "keys" | "operations", count: number): void {
  if (count <= TRANSACTION_LIMITS[what]) return;
  const message = `atomic: ${count} ${what}, ${TRANSACTION_LIMITS[what]} are allowed: use several transactions`;
  throw new RheaError("BATCH_TOO_LARGE", message);
}

async function commit(
  ctx: CallContext,
  entries: readonly TransactionEntry[],
  options?: CommitOptions,
): Promise<TransactionResult> {
  checkLimit("keys", keyCountOf(entries));
  checkRangeLimits(entries.filter(isRangeCheck));
  checkLimit("operations", entries.length);
  const result = await evaluate(ctx, entries, options);
  if (!result.ok) return refusal(entries, result.failed);
  const values = result.values.map(({ value }) => (value === null ? undefined : detach(value)));
  if (options?.versions !== true) return { ok: true, values };
  const gets = result.values.map(({ revision }) => versionIn(ctx, revision));
  const puts = entries
    .filter(({ ops }) => ops === TxnOp.TXN_PUT)
    .map((_, at) => versionIn(ctx, result.revisions?.[at]));
  return { ok: true, values, versions: { gets, puts } };
}

function evaluate(
  ctx: CallContext,
  entries: readonly TransactionEntry[],
  options?: CommitOptions,
): Promise<Evaluation> {
  if (entries.length === 0) return Promise.resolve({ ok: true, values: [] });
  if (!isPlainRead(entries) || isIdempotencyKey(idempotencyOf(options))) return evaluateInLog(ctx, entries, options);
  return ReadCall.run(
    ctx,
    "atomic",
    options,
    async (call) =>
      (await evaluateByRead(ctx, entries, call.options)) ??
      evaluateInLog(ctx, entries, { ...options, ...call.options }),
  );
}

async function evaluateInLog(
  ctx: CallContext,
  entries: readonly TransactionEntry[],
  options?: CommitOptions,
): Promise<Evaluation> {
  const result = await sendTransaction(ctx, "atomic", entries, options, options?.versions === true);
  const { values, revisions, failedEntry } = TxnResult.decode(result.value ?? EMPTY_BYTES);
  if (result.applied) return { ok: true, values, revisions };
  return { ok: false, failed: failedEntry === null ? undefined : entries[failedEntry] };
}

/** `failed` must be an element of `entries` and not a copy, because its position is found by identity. */
function refusal(entries: readonly TransactionEntry[], failed: TransactionEntry | undefined): TransactionResult {
  if (failed === undefined) return { ok: false, values: [] };
  const index = entries.filter((entry) => !isWrite(entry) && entry.ops !== TxnOp.TXN_GET).indexOf(failed);
  return { ok: false, values: [], failedCheck: { index, key: Buffer.from(failed.key) } };
}

function checkOf(key: Buffer, expected: Value | VersionCondition | undefined): TransactionEntry {
  if (isObject(expected)) return versionCheck(key, expected["version"], "check: version");
  return { ops: TxnOp.TXN_CHECK, key, expect: expected === undefined ? null : encodeValue(expected as Value) };
}

function begin(ctx: CallContext): Transaction {
  const entries: TransactionEntry[] = [];
  const add = (entry: TransactionEntry): Transaction => {
    entries.push(entry);
    return transaction;
  };
  const transaction = withChecks<Transaction>(
    {
      check: (key, value) => add(checkOf(encodeKey(key), value)),
      checkLock: ({ key, fencingToken }) =>
        add({ ops: TxnOp.TXN_CHECK_LOCK, key: encodeKey(key), revision: fencingToken }),
      checkRange: (rangeToken) => add(tokenCheck(rangeToken)),
      checkTtl: (key, maxTtlMs) => add(ttlCheck(encodeKey(key), maxTtlMs)),
      get: (key) => add({ ops: TxnOp.TXN_GET, key: encodeKey(key) }),
      put: (key, value, options) => add(putOf(key, value, options)),
      delete: (key) => add(deleteOf(key)),
      commit: async (options) => commit(ctx, withSettledTtls(entries), options),
    },
    TRANSACTION_CALLS,
  );
  return transaction;
}

export function createAtomicCalls(ctx: CallContext): AtomicCalls {
  return { atomic: () => begin(ctx) };
}
