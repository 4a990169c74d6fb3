/**
 * Chooses the store for an attempt, unless it is a read that prefers a replica (`replica-reads.ts`). It sends nothing.
 * Each store is tried at most once in a round, which lasts until the operation backs off or its route changes. If no
 * store is left, the sender backs off.
 */
import type { Route } from "../routing/route.js";
import type { Operation } from "./operation.js";
import type { StoreConnection } from "./store-connection.js";

/** What the choice needs to know of the cluster. */
export interface KnownStores {
  /** The store that is believed to lead a region. */
  leaderOf(regionId: number): number | undefined;
  /** Undefined where the store's address is not known. */
  connectionTo(storeId: number): StoreConnection | undefined;
}

/**
 * Picks, in order: the leader hint, the cached leader, a voter that has not failed in this round, any other replica. An
 * unresponsive store costs a whole attempt, so it is the last resort. `first` is the replica to start at, modulo their
 * number.
 */
export function chooseStore(
  operation: Operation,
  route: Route,
  stores: KnownStores,
  first: number,
  now: number,
): StoreConnection | undefined {
  const { tried, hint } = operation;
  const hinted = hint === 0 ? undefined : untried(operation, hint, stores);
  if (hinted !== undefined && !isHanging(operation, hinted, now)) return hinted;
  const leader = operation.isStale ? undefined : stores.leaderOf(route.regionId);
  const leading = leader === undefined ? undefined : untried(operation, leader, stores);
  if (leading !== undefined && now >= leading.suspectUntilMs && !isHanging(operation, leading, now)) return leading;
  const count = route.replicas.length;
  let fallback: StoreConnection | undefined;
  for (let i = 0; i < count; i++) {
    const replica = route.replicas[(first + i) % count];
    const connection = replica === undefined ? undefined : untried(operation, replica.storeId, stores);
    if (replica === undefined || connection === undefined) continue;
    if (isHanging(operation, connection, now)) {
      if (tried === undefined) fallback ??= connection;
    } else if (
      now >= Math.max(connection.suspectUntilMs, connection.slowUntilMs) &&
      (!replica.isLearner || operation.isStale)
    ) {
      return connection;
    } else if (fallback === undefined || isHanging(operation, fallback, now)) {
      fallback = connection;
    }
  }
  return fallback;
}

/** The connection to a store that has not failed this operation in this round. */
export function untried(operation: Operation, storeId: number, stores: KnownStores): StoreConnection | undefined {
  return operation.tried?.includes(storeId) === true ? undefined : stores.connectionTo(storeId);
}

/** Whether the store counts as unresponsive: for all operations, or for this one, until the store responds again. */
export function isHanging({ avoided }: Operation, connection: StoreConnection, now: number): boolean {
  if (now < connection.unresponsiveUntilMs) return true;
  return (
    avoided?.storeId === connection.storeId && now < avoided.untilMs && connection.lastReceivedMs <= avoided.sinceMs
  );
}
