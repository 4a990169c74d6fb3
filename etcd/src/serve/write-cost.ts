/**
 * What a write may cost when it is applied, beyond what its length shows. That decides how many are in the log together, where nothing overtakes them:
 * no renewal, no administrator, and no restart. Only the leader reckons it, so these numbers may change.
 */
import { allowedEffort, effortOf, effortOnUnseen, readsManyValues } from "../state/txn-cost.js";
import { sumOver, type Operation, type OperationOf } from "../state/requests.js";
import { Authorizer } from "../state/authorizer.js";
import { authorize, beginRun } from "../state/transaction.js";
import { ERRORS } from "../status.js";
import type { Work } from "../work.js";
import type { CallContext } from "./call-context.js";
import { COMMAND_BYTES, type Cost } from "./proposals.js";

/** A put that keeps its value counts as so many bytes. How many it copies is known only when it is applied. */
const COPY_BYTES = 256 << 10;
/** For checking the right to one key of a lease. */
const LEASED_KEY_BYTES = 2;
/** A longer row makes its block in the engine costly to read. */
const LONG_BYTES = 16 << 10;
/** A short row may lie in one block of the engine with the longest, which each read then unpacks. That counts as this part of reading the long one. */
const BLOCK_RATIO = 1 / 8;
/** With more of long writes ahead of it, nobody can tell in which blocks a range's values will lie. */
const MAX_LONG_BYTES = 8 << 20;

/** For auth, alarms and compactions. They write the record anew, which can hold a long key; auth may also write all users, and has all watchers checked. */
export const RECORD_PRICE: Cost = { bytes: 128 << 10, puts: 0 };

/** Root's rights to a lease's keys are not checked. */
function staysRoot({ replica, outbox }: CallContext): boolean {
  try {
    return replica.authChanges === 0 && new Authorizer(replica.state, outbox.call.caller).isRoot;
  } catch {
    return false;
  }
}

function leasedKeys({ replica: { state, proposals } }: CallContext, id: bigint): number {
  return id === 0n ? 0 : (state.leases.get(id)?.keys.size ?? 0) + proposals.takenUnits - proposals.seenUnits;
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

/** Throws where the bound that all replicas check would be too wide. */
function* effortAhead({ replica: { state, proposals }, outbox }: CallContext, operation: Operation): Work<number> {
  const { seenUnits, longBytes } = proposals;
  const blockBytes = state.longestRowBytes > LONG_BYTES ? BLOCK_RATIO * state.longestRowBytes : 0;
  const effort = yield* effortOf(state, operation, blockBytes);
  const unseen = proposals.takenUnits - seenUnits;
  if (Math.max(longBytes, proposals.longBytes) > MAX_LONG_BYTES && readsManyValues(operation))
    throw ERRORS.tooManyRequests;
  if (blockBytes > 0 && effort > allowedEffort(state) && readsManyValues(operation)) {
    // Or the refusal would tell how many keys a forbidden range has.
    yield* authorize(beginRun(state, new Authorizer(state, outbox.call.caller)), operation);
    throw ERRORS.tooMuchEffort;
  }
  return effort + effortOnUnseen(operation, unseen);
}

/** Submit it at once: it holds for the writes that are ahead of it now, which may fill a range that is still empty. */
export function* costOf(context: CallContext, operation: Operation): Work<Cost> {
  const effort = yield* effortAhead(context, operation);
  const keys = sumOver(operation, (one) => (one.kind === "put" ? leasedKeys(context, one.request.lease) : 0));
  const parts = sumOver(operation, (one) => (one.kind === "txn" ? 0 : COMMAND_BYTES + copiedBy(one)));
  return {
    bytes: effort + parts + bytesToCheck(context, keys),
    puts: sumOver(operation, ({ kind }) => Number(kind === "put")),
    longBytes: sumOver(operation, longBytesOf),
  };
}
