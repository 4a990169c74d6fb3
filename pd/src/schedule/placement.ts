/** Replica placement: filters and ranks the stores for a new peer. Pure. */
import { bytesText } from "@rhea/common";
import {
  isBusyStore,
  isEvictingLeaders,
  isLiveStore,
  isolationRefusal,
  isStalled,
  isVoter,
  locationLabelsOf,
  peerOnStore,
  type RegionPeer,
  type RegionView,
  type StoreView,
} from "../cluster/index.js";
import type { ScheduleContext } from "./context.js";
import { keyspacePlacement } from "./keyspace-loads.js";

/** Snapshots that a store may be receiving and applying before it gets no new peer. */
const SNAPSHOT_LIMIT = 8;
/** Peers being added to one store by running operations. */
const INCOMING_LIMIT = 4;
/** A store is full below 5 % free, or 1 GiB if that is less. */
const FULL_RATIO = 0.05;
const FULL_BYTES = 1024 ** 3;
/** Below this disk usage, stores are ranked by data size alone. */
export const AMPLE_SPACE_RATIO = 0.7;
/** Peers move off a disk above this usage. The gap to the ratio above keeps them from moving back and forth. */
export const LOW_SPACE_RATIO = 0.8;
/** Stores named in a reason. */
const MAX_LISTED_REFUSALS = 8;

/** A store for a new peer and the numbers that chose it, or why there is none. */
export type Placement =
  | { readonly kind: "found"; readonly store: StoreView; readonly shared: number; readonly rationale: string }
  | NoPlacement;

/** `isTransient`: a store that is refused now will soon be accepted. */
export interface NoPlacement {
  readonly kind: "none";
  readonly reason: string;
  readonly isTransient: boolean;
}

/** Why the store may get no new peer now, or undefined if it may. */
export function placementRefusal(store: StoreView, context: ScheduleContext): string | undefined {
  return stateRefusal(store, context) ?? concurrencyRefusal(store, context);
}

/** Whether the store is refused only until its first heartbeat, or until its incoming peers have caught up. */
export function isRefusedBriefly(store: StoreView, context: ScheduleContext): boolean {
  if (stateRefusal(store, context) === undefined) return concurrencyRefusal(store, context) !== undefined;
  const { view, nowMs } = context;
  return store.stats === undefined && store.lifecycle === "up" && isLiveStore(store, nowMs, view.settings);
}

function stateRefusal(store: StoreView, { view, nowMs }: ScheduleContext): string | undefined {
  if (store.lifecycle !== "up") return store.lifecycle;
  if (!isLiveStore(store, nowMs, view.settings)) return "down or disconnected";
  const { stats } = store;
  if (stats === undefined) return "no statistics yet";
  if (isStalled(store)) return "busy";
  if (stats.drainingLeaders) return "shutting down";
  return isFull(stats.capacity, stats.available) ? `full (${bytesText(stats.available)} free)` : undefined;
}

/** This refusal ends by itself, as the store's incoming peers catch up. */
function concurrencyRefusal(store: StoreView, context: ScheduleContext): string | undefined {
  const snapshots = incomingSnapshots(store);
  if (snapshots >= SNAPSHOT_LIMIT) return `${snapshots} snapshots in progress`;
  const { incoming } = context.influence(store.storeId);
  return incoming >= INCOMING_LIMIT ? `${incoming} peers being added` : undefined;
}

/** The snapshots that a store was receiving or applying at its last heartbeat. */
export function incomingSnapshots(store: StoreView | undefined): number {
  return store?.stats === undefined ? 0 : store.stats.receivingSnapCount + store.stats.applyingSnapCount;
}

/** Whether balancing may transfer leaders to the store. */
export function acceptsLeaders(store: StoreView, context: ScheduleContext): boolean {
  const { view, nowMs } = context;
  return isLiveStore(store, nowMs, view.settings) && !isBusyStore(store) && !isEvictingLeaders(store, nowMs);
}

/** Whether a store on which the region is not pinned can take a new peer of it, now or once it has less to do. */
export function hasFreeStore(
  region: RegionView,
  context: ScheduleContext,
  isAllowed: (storeId: number) => boolean = () => true,
): boolean {
  const { view, nowMs } = context;
  const keyspace = keyspacePlacement(region, context);
  return view.stores.all().some((store) => {
    const { storeId, lifecycle, stats } = store;
    if (lifecycle !== "up" || peerOnStore(region, storeId) !== undefined || view.pins.has(storeId, region))
      return false;
    if (!isLiveStore(store, nowMs, view.settings) || context.addFailures(region.regionId, storeId) > 0) return false;
    if (keyspace.refusal(storeId) !== undefined) return false;
    return isAllowed(storeId) && (stats === undefined || !isFull(stats.capacity, stats.available));
  });
}

export type Role = "voter" | "learner";

export const roleOf = (peer: RegionPeer): Role => (isVoter(peer) ? "voter" : "learner");

/**
 * The stores that a peer should be isolated from. For a voter only other voters count, since learners do not affect the
 * quorum.
 */
export function isolationStoreIds(
  region: RegionView,
  role: Role,
  leavingPeerIds: readonly number[],
): readonly number[] {
  return region.peers
    .filter((peer) => !leavingPeerIds.includes(peer.peerId) && (role === "learner" || isVoter(peer)))
    .map(({ storeId }) => storeId);
}

/**
 * Chooses the store for a new peer of `region`. Candidates are the eligible stores without a peer of it; for a voter,
 * the isolation level must allow them too. A store on which the region is pinned is the last resort. Otherwise the
 * preferences are, in order:
 * 1. no recent failure to add a peer of this region;
 * 2. the fewest failure domains shared with the other peers, ignoring `leavingPeerIds`;
 * 3. a disk that is not filling;
 * 4. not busy, and its leaders are not evicted, as they are on a cordoned node;
 * 5. for a keyspace, less index memory and load;
 * 6. the least data.
 *
 * A store in a better failure domain is waited for if it is only receiving too many other peers.
 */
export function chooseStore(
  region: RegionView,
  leavingPeerIds: readonly number[],
  context: ScheduleContext,
  role: Role = "voter",
): Placement {
  const staying = isolationStoreIds(region, role, leavingPeerIds);
  const violation = (storeId: number) =>
    role === "voter" ? isolationRefusal(region, storeId, leavingPeerIds, context.view) : undefined;
  const isAllowed = (storeId: number) => violation(storeId) === undefined;
  const keyspace = keyspacePlacement(region, context);
  const refusals: string[] = [];
  let best:
    | { store: StoreView; addFailures: number; shared: number; diskPressure: number; busy: number; score: number }
    | undefined;
  let candidates = 0;
  let isTransient = false;
  let awaited = { shared: Infinity, reason: "" };
  for (const store of context.view.stores.all()) {
    if (store.lifecycle === "tombstone" || region.peers.some((peer) => peer.storeId === store.storeId)) continue;
    const isReserved = context.view.pins.has(store.storeId, region) && hasFreeStore(region, context, isAllowed);
    const refusal = isReserved
      ? "kept for a pinned learner"
      : (stateRefusal(store, context) ?? violation(store.storeId) ?? keyspace.refusal(store.storeId));
    if (refusal !== undefined) {
      refusals.push(`store ${store.storeId} is ${refusal}`);
      isTransient ||= store.stats === undefined && isRefusedBriefly(store, context);
      continue;
    }
    const shared = sharedDomains(store, staying, context);
    const score = storeScore(store.storeId, context);
    const addFailures = context.addFailures(region.regionId, store.storeId);
    const saturated = concurrencyRefusal(store, context);
    if (saturated !== undefined) {
      const reason = `store ${store.storeId} has ${saturated}`;
      refusals.push(reason);
      isTransient = true;
      if (addFailures === 0 && shared < awaited.shared) awaited = { shared, reason };
      continue;
    }
    candidates++;
    const diskPressure = Math.max(0, Math.ceil((usedRatio(store, context) - AMPLE_SPACE_RATIO) * 10));
    const busy = Number(!acceptsLeaders(store, context));
    const order =
      best &&
      (addFailures - best.addFailures ||
        shared - best.shared ||
        diskPressure - best.diskPressure ||
        busy - best.busy ||
        keyspace.compare(store.storeId, best.store.storeId) ||
        score - best.score);
    if (order === undefined || order < 0) best = { store, addFailures, shared, diskPressure, busy, score };
  }
  if (best === undefined) {
    const more = refusals.length > MAX_LISTED_REFUSALS ? `, and ${refusals.length - MAX_LISTED_REFUSALS} more` : "";
    const reason =
      refusals.length === 0 ? "every store has a peer of it" : refusals.slice(0, MAX_LISTED_REFUSALS).join(", ") + more;
    return { kind: "none", reason: `no store for a new peer: ${reason}`, isTransient };
  }
  if (awaited.shared < best.shared)
    return { kind: "none", reason: `waiting for the best failure domain: ${awaited.reason}`, isTransient };
  const { regionIds, bytes } = context.view.regions.usage(best.store.storeId);
  const details = `${regionIds.size} regions, ${bytesText(bytes)}, ${best.shared} shared failure domains`;
  return {
    kind: "found",
    store: best.store,
    shared: best.shared,
    rationale: `store ${best.store.storeId} (${details}; best of ${candidates})`,
  };
}

/** Size of a store as balance sees it, bytes: what it holds and what running operations will change. */
export function storeScore(storeId: number, context: ScheduleContext): number {
  return context.view.regions.usage(storeId).sizeScore + context.influence(storeId).sizeScore;
}

/**
 * The share of its disk that a store uses once running operations are done, with `moreBytes` added; 0 if it is not
 * known.
 */
export function usedRatio({ storeId, stats }: StoreView, context: ScheduleContext, moreBytes = 0): number {
  if (stats === undefined || stats.capacity === 0) return 0;
  return (stats.capacity - stats.available + context.influence(storeId).sizeScore + moreBytes) / stats.capacity;
}

/**
 * Scores the failure domains that a store shares with other stores; 0 means none. For each other store, labels are
 * compared from the widest (zone) until one differs. Each match adds a weight ten times that of the next narrower
 * label. A label that either store lacks is ignored.
 */
export function sharedDomains(store: StoreView, otherStoreIds: readonly number[], context: ScheduleContext): number {
  const { stores, settings } = context.view;
  const labels = locationLabelsOf(settings);
  let shared = 0;
  for (const otherId of otherStoreIds) {
    const other = stores.get(otherId);
    if (other !== undefined && otherId !== store.storeId) shared += sharedBy(store, other, labels);
  }
  return shared;
}

/** Whether any two peers share a failure domain. It runs for every region on every check, so it does not allocate. */
export function sharesAnyDomain({ peers }: RegionView, { view }: ScheduleContext): boolean {
  const labels = locationLabelsOf(view.settings);
  for (let at = 1; at < peers.length; at++) {
    const store = view.stores.get(peers[at]?.storeId ?? 0);
    for (let before = 0; store !== undefined && before < at; before++) {
      const other = view.stores.get(peers[before]?.storeId ?? 0);
      if (other !== undefined && sharedBy(store, other, labels) > 0) return true;
    }
  }
  return false;
}

/** The {@link sharedDomains} score of a peer, by default against the stores that its role should be isolated from. */
export function sharedByPeer(
  region: RegionView,
  peer: RegionPeer,
  context: ScheduleContext,
  neighbours = isolationStoreIds(region, roleOf(peer), [peer.peerId]),
): number {
  const store = context.view.stores.get(peer.storeId);
  return store === undefined ? 0 : sharedDomains(store, neighbours, context);
}

function sharedBy(one: StoreView, other: StoreView, labels: readonly string[]): number {
  let shared = 0;
  let weight = 10 ** labels.length;
  for (const label of labels) {
    weight /= 10;
    const value = one.labels[label];
    const otherValue = other.labels[label];
    if (value === undefined || otherValue === undefined) continue;
    if (value !== otherValue) break;
    shared += weight;
  }
  return shared;
}

function isFull(capacity: number, available: number): boolean {
  return capacity > 0 && available < Math.min(capacity * FULL_RATIO, FULL_BYTES);
}
