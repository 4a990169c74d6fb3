/**
 * Follower reads: chooses the replica for the sender, and decides how long to wait for it. Consistency is enforced by
 * the replica, not here.
 */
import type { ReadResult } from "@rhea/proto";
import type { Route } from "../routing/route.js";
import type { Router } from "../routing/router.js";
import { isHanging, untried, type KnownStores } from "./choose-store.js";
import { isNearer, sharedLabels, type Distance, type Location } from "./nearest.js";
import type { AttemptConnection, Operation } from "./operation.js";
import type { StoreConnection } from "./store-connection.js";

/**
 * A follower read times out after this share of `attemptTimeoutMs` or this multiple of the store's average latency,
 * whichever is longer.
 */
const TIMEOUT_FACTOR = { ofAttempt: 1 / 4, ofLatency: 4 } as const;
/** A replica that failed a read is skipped for this long, or every read would wait for it first. */
const SKIP_MS = 5_000;
/** After this long, reads try a slow store again, and learn whether it still is. */
export const AVOID_SLOW_MS = 15_000;

export class ReplicaReads {
  readonly #location: Location;
  readonly #router: Router;
  readonly #stores: KnownStores;
  /** By store: until when, monotonic ms. */
  readonly #skippedUntil = new WeakMap<Route, Map<number, number>>();
  #roundRobin = 0;

  constructor(location: Location, router: Router, stores: KnownStores) {
    this.#location = location;
    this.#router = router;
    this.#stores = stores;
  }

  /** The preferred healthy replica, if any. */
  choose(operation: Operation, route: Route, now: number): StoreConnection | undefined {
    if (route.replicas.length < 2) return undefined;
    const skippedUntil = this.#skippedUntil.get(route);
    const healthy: StoreConnection[] = [];
    for (const { storeId } of route.replicas) {
      const connection = untried(operation, storeId, this.#stores);
      if (connection === undefined || now < (skippedUntil?.get(storeId) ?? now)) continue;
      if (now < connection.slowUntilMs && !toleratesSlowStore(operation, route, connection)) continue;
      if (now >= connection.suspectUntilMs && !connection.hasPendingPing && !isHanging(operation, connection, now))
        healthy.push(connection);
    }
    return operation.prefers === "nearest"
      ? this.#nearest(healthy, route, now)
      : healthy[this.#roundRobin++ % healthy.length];
  }

  /** The replica on the store in this process, for a read that any replica may answer at once. */
  chooseLocal(operation: Operation, route: Route, storeId: number, now: number): StoreConnection | undefined {
    if (!operation.isStale || operation.prefers === "any") return undefined;
    if (!route.replicas.some((replica) => replica.storeId === storeId)) return undefined;
    const connection = untried(operation, storeId, this.#stores);
    if (connection === undefined || now < connection.suspectUntilMs) return undefined;
    if (now < (this.#skippedUntil.get(route)?.get(storeId) ?? now)) return undefined;
    // The caller shares the store's CPU and network, so another replica can only avoid its disk.
    const hasSlowDisk = now < connection.slowUntilMs && connection.slowCause.startsWith("disk");
    return hasSlowDisk || isHanging(operation, connection, now) ? undefined : connection;
  }

  /** Records that a replica did not serve a read. */
  skip(route: Route, storeId: number, now: number): void {
    const stores = this.#skippedUntil.get(route) ?? new Map<number, number>();
    this.#skippedUntil.set(route, stores.set(storeId, now + SKIP_MS));
  }

  /** Updates the cached leader from a read's response, and refreshes the route if the membership has changed. */
  learnFromResponse({ route, routeKey }: Operation, { leaderStoreId, membersChanged }: ReadResult): void {
    if (route === undefined || (leaderStoreId === 0 && !membersChanged)) return;
    const isKnown = route.replicas.some(({ storeId }) => storeId === leaderStoreId);
    if (isKnown) this.#router.setLeader(route.regionId, leaderStoreId);
    if (membersChanged && this.#router.get(routeKey) === route) this.#router.refresh(routeKey, route);
  }

  #nearest(healthy: readonly StoreConnection[], route: Route, now: number): StoreConnection | undefined {
    const leader = this.#stores.leaderOf(route.regionId);
    const all = healthy.map((connection) => ({
      connection,
      shared: sharedLabels(this.#location, this.#router.labelsOf(connection.storeId)),
      roundTripMs: connection.roundTrip.ms,
      isLeader: connection.storeId === leader,
    }));
    let best: (Distance & { readonly connection: StoreConnection }) | undefined;
    for (const one of all) if (best === undefined || isNearer(one, best)) best = one;
    // Only replicas with the best label match are considered, so no connection is opened to the others.
    const equals = all.filter(({ shared }) => shared === best?.shared);
    if (equals.length > 1) for (const { connection } of equals) connection.measure(now);
    return best?.connection;
  }
}

/** A store that is far from the others may still be the nearest, for reads that do not ask the leader. */
function toleratesSlowStore(operation: Operation, route: Route, { slowCause }: StoreConnection): boolean {
  if (slowCause !== "network" || operation.prefers !== "nearest") return false;
  const read = operation.read ?? operation.readFor?.(operation, route);
  return read?.stale === true || (read?.maxStalenessMs ?? 0) > 0;
}

/** Whether a read has waited long enough for a replica. Half of the call's time is always left for the leader. */
export function isOverdue(operation: Operation, replica: AttemptConnection, now: number): boolean {
  const dueMs = Math.max(
    TIMEOUT_FACTOR.ofAttempt * operation.attemptTimeoutMs,
    TIMEOUT_FACTOR.ofLatency * replica.averageLatencyMs,
  );
  const halfMs = (operation.deadlineMs - operation.sentAtMs) / 2;
  return now - operation.sentAtMs >= Math.min(dueMs, operation.attemptTimeoutMs, halfMs);
}
