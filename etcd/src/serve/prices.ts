/**
 * What a write may cost when it is applied, beyond what its length shows. That decides how many are in the log together, where nothing overtakes them:
 * no renewal, no administrator, and no restart. Only the leader reckons it, so these numbers may change.
 */
import { effortOf, effortOnUnseen } from "../state/effort.js";
import type { KeyspaceState } from "../state/keyspace-state.js";
import { sumOver, type Operation, type OperationOf } from "../state/requests.js";
import type { Work } from "../work.js";
import { COMMAND_BYTES, type Price, type Proposals } from "./proposals.js";

/** A put that keeps its value counts as so many bytes. How many it copies is known only when it is applied. */
const COPY_BYTES = 256 << 10;
/** For checking the right to one key of a lease. */
const LEASED_KEY_BYTES = 2;

/** It may write all users anew, and has all watchers checked. */
export const AUTH_PRICE: Price = { bytes: 128 << 10, puts: 0 };

interface Priced {
  readonly state: KeyspaceState;
  readonly proposals: Proposals;
}

export function priceOfLease({ state, proposals }: Priced, id: bigint): Price {
  if (id === 0n || !state.record.isAuthEnabled) return { bytes: 0, puts: 0 };
  const keys = (state.leases.get(id)?.keys.size ?? 0) + proposals.takenUnits - proposals.seenUnits;
  return { bytes: LEASED_KEY_BYTES * keys, puts: 0 };
}

export function priceOfPut(replica: Priced, { request }: OperationOf<"put">): Price {
  return { bytes: priceOfLease(replica, request.lease).bytes + (request.ignoreValue ? COPY_BYTES : 0), puts: 1 };
}

/** Submit it at once: it holds for the writes that are ahead of it now, which may fill a range that is still empty. */
export function* priceOf(replica: Priced, operation: Operation): Work<Price> {
  const { state, proposals } = replica;
  const { seenUnits } = proposals;
  const effort = (yield* effortOf(state, operation)) + effortOnUnseen(operation, proposals.takenUnits - seenUnits);
  const bytesOf = (one: Operation): number =>
    one.kind === "txn" ? 0 : COMMAND_BYTES + (one.kind === "put" ? priceOfPut(replica, one).bytes : 0);
  return {
    bytes: effort + sumOver(operation, bytesOf),
    puts: sumOver(operation, ({ kind }) => Number(kind === "put")),
  };
}
