/** Computes the progress of a store's drain, and what blocks it from becoming a tombstone. Pure. */
import {
  describeRegion,
  domainShortage,
  isLiveStore,
  storeHealth,
  type ClusterView,
  type RegionView,
  type StoreView,
} from "../cluster/index.js";

/** The state of one store's drain. */
export interface DrainStatus {
  /** 0..1; 1 when no region is left, or nothing drains. */
  readonly drainedRatio: number;
  /**
   * Why it makes no progress; empty if it does, or nothing drains. The operator and `rheactl` take a draining store
   * with no regions and an empty string here as fully drained.
   */
  readonly blocked: string;
}

/**
 * Computes the drain's progress and its blocker, if there is one. `blocker`: why the store may have peers that PD does
 * not know of, see {@link unknownPeerRisk}.
 */
export function drainStatus(store: StoreView, view: ClusterView, blocker: () => string, nowMs: number): DrainStatus {
  if (store.lifecycle !== "draining") return { drainedRatio: store.lifecycle === "tombstone" ? 1 : 0, blocked: "" };
  const left = view.regions.usage(store.storeId).regionIds.size;
  const drainedRatio = left === 0 ? 1 : Math.max(0, 1 - left / Math.max(store.drainTotal, left));
  return { drainedRatio, blocked: left === 0 ? blocker() : drainBlocker(store, view, nowMs) };
}

/**
 * Why a store without known peers may still have one; empty if it cannot. The record of a region that has not reported
 * to this PD leader may be stale.
 * - `mayGainPeer`: a step that adds a peer there may be in flight.
 * - `wasBootstrapped`: the cluster is bootstrapped.
 * - `hasWaited`: regions that have not reported by now may never have a leader again. `isForced` then trusts their
 *   records.
 * A key range without any record cannot be forced, because the store may have its last copy.
 */
export function unknownPeerRisk(
  storeId: number,
  { regions, stores }: ClusterView,
  options: {
    readonly mayGainPeer: boolean;
    readonly wasBootstrapped: boolean;
    readonly hasWaited: boolean;
    readonly isForced: boolean;
  },
): string {
  const { mayGainPeer, wasBootstrapped, hasWaited, isForced } = options;
  if (mayGainPeer) return "a step that adds a peer here may still be under way";
  if (regions.size === 0) return wasBootstrapped ? "no region has been reported yet: any may have a peer here" : "";
  const unreported = regions.size - regions.reportedCount;
  if (unreported > 0 && !(isForced && hasWaited)) {
    return `${unreported} of ${regions.size} regions have not been reported since this PD became leader: one may have a peer here`;
  }
  const hole = regions.findHole();
  if (hole === undefined || (hasWaited && isEmptyStore(stores.get(storeId)))) return "";
  // Users and the operator's status show this message, so it must name no key.
  const before = regions.endingAt(hole.startKey);
  const where = hole.startKey === "" || before === undefined ? "at the start" : `after region ${before.regionId}`;
  return `no leader has reported the range ${where} yet: the last copy may be here (rheactl regions, rheactl kept)`;
}

/**
 * Why a store without any listed peer may still be needed for a vote; empty if it is not. A removed peer keeps its vote
 * until a quorum has the removal on disk (docs/internals/data-safety.md). Only its store knows when that has happened,
 * so a live store must report zero peers after the last removal.
 * `isForced`: a store without a connection is taken to be dead at once.
 */
export function neededVoteRisk(
  store: StoreView,
  { regions, settings }: ClusterView,
  { isForced, nowMs }: { readonly isForced: boolean; readonly nowMs: number },
): string {
  const { storeId, stats, isConnected, diskLost, departuresAtStats } = store;
  if (diskLost) return "";
  if (!isConnected) {
    // It may only have restarted, or PD's leader may have changed.
    const isGone = isForced || storeHealth(store, nowMs, settings) !== "up";
    return isGone ? "" : "it has only just lost its connection: a removed peer here may still be needed for its vote";
  }
  if (!stats?.peers || departuresAtStats !== regions.peerRemovals(storeId)) {
    return "it has not reported its peers since one was removed";
  }
  const { count } = stats.peers;
  return count === 0 ? "" : `${count} removed ${count === 1 ? "peer" : "peers"} here may still be needed for a vote`;
}

/** Whether the store reports no peers and no retained data, or its disk is lost. */
function isEmptyStore(store: StoreView | undefined): boolean {
  return store?.diskLost === true || store?.stats?.isEmpty === true;
}

/** Why a draining store's regions cannot be moved off it. */
function drainBlocker(store: StoreView, view: ClusterView, nowMs: number): string {
  if (view.settings.schedulingPaused) return "scheduling is paused";
  const live = (other: StoreView) => isLiveStore(other, nowMs, view.settings);
  const stores = view.stores.all().filter((other) => other.lifecycle === "up" && other !== store && live(other)).length;
  const { replicas } = view.settings;
  if (stores < replicas) {
    return `${stores} other live stores < ${replicas} replicas: add ${replicas - stores} or cancel the drain`;
  }
  const shortage = domainShortage(view, nowMs);
  if (shortage !== "") return shortage;
  const hasLiveLeader = ({ leaderStoreId }: RegionView) =>
    isLiveStore(view.stores.get(leaderStoreId), nowMs, view.settings);
  for (const regionId of view.regions.usage(store.storeId).regionIds) {
    const region = view.regions.get(regionId);
    if (region !== undefined && !hasLiveLeader(region)) return `${describeRegion(region)} has no live leader`;
  }
  return "";
}
