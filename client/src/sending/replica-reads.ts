/**
 * Reads that prefer a replica to the leader: which one they ask, and how long they wait for it. Nothing here bears on what a read may answer:
 * every replica sees to that itself.
 */
import type { ReadResult } from "@rhea/proto";
import type { Route } from "../routing/route.js";
import type { Router } from "../routing/router.js";
import { isHanging, untried, type KnownStores } from "./choose-store.js";
import { isNearer, sharedLabels, type Distance, type Place } from "./nearest.js";
import type { Carrier, Operation } from "./operation.js";
import type { StoreConnection } from "./store-connection.js";

/** A replica is waited for this part of `attemptTimeoutMs`, or so many times as long as its store usually takes. */
const PATIENCE = { ofAttempt: 1 / 4, ofUsual: 4 } as const;
/** A replica that failed a read is passed over for so long: else every read would wait for it first. */
const PASSED_OVER_MS = 5_000;

export class ReplicaReads {
  readonly #place: Place;
  readonly #router: Router;
  readonly #stores: KnownStores;
  /** By store: until when, monotonic ms. */
  readonly #passedOver = new WeakMap<Route, Map<number, number>>();
  #turn = 0;

  constructor(place: Place, router: Router, stores: KnownStores) {
    this.#place = place;
    this.#router = router;
    this.#stores = stores;
  }

  /** The replica that the read prefers among those in good standing; undefined if there is none. */
  choose(operation: Operation, route: Route, now: number): StoreConnection | undefined {
    if (route.replicas.length < 2) return undefined;
    const passedOver = this.#passedOver.get(route);
    const sound: StoreConnection[] = [];
    for (const { storeId } of route.replicas) {
      const connection = untried(operation, storeId, this.#stores);
      if (connection === undefined || now < (passedOver?.get(storeId) ?? now)) continue;
      if (now >= connection.suspectUntilMs && !connection.owesSignOfLife && !isHanging(operation, connection, now))
        sound.push(connection);
    }
    return operation.prefers === "any" ? sound[this.#turn++ % sound.length] : this.#nearest(sound, route, now);
  }

  /** Notes that a replica did not serve a read. */
  passOver(route: Route, storeId: number, now: number): void {
    const stores = this.#passedOver.get(route) ?? new Map<number, number>();
    this.#passedOver.set(route, stores.set(storeId, now + PASSED_OVER_MS));
  }

  /** Learns from an answer who leads, and that there may be replicas, such as a new learner, that the route does not have. */
  takeNews({ route, routeKey, prefers, isStale }: Operation, { leaderStoreId, membersChanged }: ReadResult): void {
    if (route === undefined || (leaderStoreId === 0 && !membersChanged)) return;
    const isKnown = route.replicas.some(({ storeId }) => storeId === leaderStoreId);
    if (isKnown) this.#router.setLeader(route.regionId, leaderStoreId);
    const wantsOthers = prefers !== undefined || isStale || (leaderStoreId !== 0 && !isKnown);
    if (membersChanged && wantsOthers && this.#router.get(routeKey) === route) this.#router.refresh(routeKey, route);
  }

  #nearest(sound: readonly StoreConnection[], route: Route, now: number): StoreConnection | undefined {
    const leader = this.#stores.leaderOf(route.regionId);
    const all = sound.map((connection) => ({
      connection,
      shared: sharedLabels(this.#place, this.#router.labelsOf(connection.storeId)),
      roundTripMs: connection.roundTrip.ms,
      isLeader: connection.storeId === leader,
    }));
    let best: (Distance & { readonly connection: StoreConnection }) | undefined;
    for (const one of all) if (best === undefined || isNearer(one, best)) best = one;
    // Where labels decide, no other store is even connected.
    const equals = all.filter(({ shared }) => shared === best?.shared);
    if (equals.length > 1) for (const { connection } of equals) connection.measure(now);
    return best?.connection;
  }
}

/** Whether a read has waited long enough for a replica. Half of the call's time is always left for the leader. */
export function isOverdue(operation: Operation, replica: Carrier, now: number): boolean {
  const dueMs = Math.max(PATIENCE.ofAttempt * operation.attemptTimeoutMs, PATIENCE.ofUsual * replica.usualMs);
  const halfMs = (operation.deadlineMs - operation.sentAtMs) / 2;
  return now - operation.sentAtMs >= Math.min(dueMs, operation.attemptTimeoutMs, halfMs);
}
