/**
 * What a write may cost when it is applied, beyond what its length shows. That decides how many are in the log together, where nothing overtakes them:
 * no renewal, no administrator, and no restart. Only the leader reckons it, so these numbers may change.
 */
import { effortOf, effortOnUnseen } from "../state/effort.js";
import { sumOver, type Operation, type OperationOf } from "../state/requests.js";
import { Rights } from "../state/rights.js";
import type { Work } from "../work.js";
import type { Exchange } from "./exchange.js";
import { COMMAND_BYTES, type Price } from "./proposals.js";

/** A put that keeps its value counts as so many bytes. How many it copies is known only when it is applied. */
const COPY_BYTES = 256 << 10;
/** For checking the right to one key of a lease. */
const LEASED_KEY_BYTES = 2;

/** It may write all users anew, and has all watchers checked. */
export const AUTH_PRICE: Price = { bytes: 128 << 10, puts: 0 };

/** Root's rights to a lease's keys are not checked. */
function staysRoot({ replica, outbox }: Exchange): boolean {
  try {
    return replica.authChanges === 0 && new Rights(replica.state, outbox.call.caller).isRoot;
  } catch {
    return false;
  }
}

function leasedKeys({ replica: { state, proposals } }: Exchange, id: bigint): number {
  return id === 0n ? 0 : (state.leases.get(id)?.keys.size ?? 0) + proposals.takenUnits - proposals.seenUnits;
}

const bytesToCheck = (exchange: Exchange, keys: number): number =>
  keys === 0 || staysRoot(exchange) ? 0 : LEASED_KEY_BYTES * keys;
const copiedBy = (one: Operation): number => (one.kind === "put" && one.request.ignoreValue ? COPY_BYTES : 0);

export function priceOfRevoke(exchange: Exchange, id: bigint): Price {
  return { bytes: bytesToCheck(exchange, leasedKeys(exchange, id)), puts: 0 };
}

export function priceOfPut(exchange: Exchange, put: OperationOf<"put">): Price {
  return { bytes: copiedBy(put) + bytesToCheck(exchange, leasedKeys(exchange, put.request.lease)), puts: 1 };
}

/** Submit it at once: it holds for the writes that are ahead of it now, which may fill a range that is still empty. */
export function* priceOf(exchange: Exchange, operation: Operation): Work<Price> {
  const { state, proposals } = exchange.replica;
  const { seenUnits } = proposals;
  const effort = (yield* effortOf(state, operation)) + effortOnUnseen(operation, proposals.takenUnits - seenUnits);
  const keys = sumOver(operation, (one) => (one.kind === "put" ? leasedKeys(exchange, one.request.lease) : 0));
  const parts = sumOver(operation, (one) => (one.kind === "txn" ? 0 : COMMAND_BYTES + copiedBy(one)));
  return {
    bytes: effort + parts + bytesToCheck(exchange, keys),
    puts: sumOver(operation, ({ kind }) => Number(kind === "put")),
  };
}
