/**
 * Estimates a write's apply cost beyond its size, in bytes. The cost limits how many writes are in the log at once,
 * where they delay lease renewals, administrators and restarts. Only the leader computes it, so these numbers may
 * change freely.
 */
import { maxTxnCost, txnCost, costOfPending, readsManyValues } from "../state/txn-cost.js";
import { sumOver, type Operation, type OperationOf } from "../state/requests.js";
import { Authorizer } from "../state/authorizer.js";
import { authorize, beginRun } from "../state/transaction.js";
import { ERRORS } from "../status.js";
import type { Work } from "../work.js";
import type { CallContext } from "./call-context.js";
import { COMMAND_BYTES, type Cost } from "./proposals.js";

/** The cost of a put with `ignore_value`. The size of the copied value is known only at apply. */
const COPY_BYTES = 256 << 10;
/** The cost of checking the permission for one key of a lease. */
const LEASED_KEY_BYTES = 2;
/** A longer row makes its block in the engine costly to read. */
const LONG_BYTES = 16 << 10;
/**
 * A short row may share a LevelDB block with the longest row, which each read then decompresses. It costs this fraction
 * of reading the long row.
 */
const BLOCK_RATIO = 1 / 8;
/** With more large writes pending, the cost of reading a range's values cannot be estimated. */
const MAX_LONG_BYTES = 8 << 20;

/**
 * For auth changes, alarms and compactions. They rewrite the keyspace record, and an auth change may also rewrite all
 * users and recheck all watchers.
 */
export const RECORD_COST: Cost = { bytes: 128 << 10, puts: 0 };

/** Whether the caller will still be root at apply, and so skip the permission checks on a lease's keys. */
function staysRoot({ replica, outbox }: CallContext): boolean {
  try {
    return replica.authChanges === 0 && new Authorizer(replica.state, outbox.call.caller).isRoot;
  } catch {
    return false;
  }
}

function leasedKeys({ replica: { state, proposals } }: CallContext, id: bigint): number {
  return id === 0n ? 0 : (state.leases.get(id)?.keys.size ?? 0) + proposals.submittedUnits - proposals.appliedUnits;
}

const bytesToCheck = (context: CallContext, keys: number): number =>
  keys === 0 || staysRoot(context) ? 0 : LEASED_KEY_BYTES * keys;
const copiedBy = (one: Operation): number => (one.kind === "put" && one.request.ignoreValue ? COPY_BYTES : 0);

function longBytesOf(one: Operation): number {
  const bytes = one.kind === "put" ? one.request.key.length + one.request.value.length : 0;
  return bytes > LONG_BYTES ? bytes : 0;
}

export function costOfRevoke(context: CallContext, id: bigint): Cost {
  return { bytes: bytesToCheck(context, leasedKeys(context, id)), puts: 0 };
}

export function costOfPut(context: CallContext, put: OperationOf<"put">): Cost {
  const bytes = copiedBy(put) + bytesToCheck(context, leasedKeys(context, put.request.lease));
  return { bytes, puts: 1, longBytes: longBytesOf(put) };
}

/**
 * The cost of the operation's scans. Throws where the deterministic limit of state/txn-cost.ts would be too lenient.
 */
function* estimateScanCost({ replica: { state, proposals }, outbox }: CallContext, operation: Operation): Work<number> {
  const { appliedUnits: seenUnits, longBytes } = proposals;
  const blockBytes = state.longestRowBytes > LONG_BYTES ? BLOCK_RATIO * state.longestRowBytes : 0;
  const cost = yield* txnCost(state, operation, blockBytes);
  const pending = proposals.submittedUnits - seenUnits;
  if (Math.max(longBytes, proposals.longBytes) > MAX_LONG_BYTES && readsManyValues(operation))
    throw ERRORS.tooManyRequests;
  if (blockBytes > 0 && cost > maxTxnCost(state) && readsManyValues(operation)) {
    // Authorize first, or the error would reveal the size of a forbidden range.
    yield* authorize(beginRun(state, new Authorizer(state, outbox.call.caller)), operation);
    throw ERRORS.txnTooCostly;
  }
  return cost + costOfPending(operation, pending);
}

/**
 * Submit the write immediately: the estimate includes the pending writes, which may fill a range that is still empty.
 */
export function* costOf(context: CallContext, operation: Operation): Work<Cost> {
  const cost = yield* estimateScanCost(context, operation);
  const keys = sumOver(operation, (one) => (one.kind === "put" ? leasedKeys(context, one.request.lease) : 0));
  const parts = sumOver(operation, (one) => (one.kind === "txn" ? 0 : COMMAND_BYTES + copiedBy(one)));
  return {
    bytes: cost + parts + bytesToCheck(context, keys),
    puts: sumOver(operation, ({ kind }) => Number(kind === "put")),
    longBytes: sumOver(operation, longBytesOf),
  };
}
