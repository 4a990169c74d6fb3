/** Computes a region's health for ScanRegions, which the operator checks before it disrupts a store. Pure. */
import {
  STORE_RECONNECT_MS,
  isLowOnSpace,
  type FollowerReads,
  type FollowerReadsInit,
  type RegionHealthInit,
  type StoreStats,
} from "@rhea/proto";
import {
  isVoter,
  isolationProblem,
  pendingSince,
  pinnedLearners,
  surplusLearners,
  storeHealth,
  votersOf,
  wantedLearners,
  type ClusterView,
  type RegionPeer,
  type RegionView,
} from "../cluster/index.js";
import { withStoreNames } from "./store-names.js";

/** What `reported_ms_ago` says when no leader has reported to this PD leader. */
const NEVER_MS = 2 ** 32;

/** After an election or a split, a leader reports its followers as pending until they have answered its probe. */
const NEW_LEADER_MS = 5_000;

/** A leader also probes a voter after one lost message or a short pause, which says nothing about its data. */
const BRIEF_PROBE_MS = 5_000;

/** Counts peers that are down, pending or missing. */
export function regionHealth(region: RegionView, view: ClusterView, nowMs: number): RegionHealthInit {
  const downPeerIds = region.peers
    .filter(
      (peer) =>
        isDown(peer.storeId, view, nowMs) || region.downPeerIds.includes(peer.peerId) || hasFault(region, peer, view),
    )
    .map((peer) => peer.peerId);
  const voters = votersOf(region);
  const live = voters.filter((peer) => !downPeerIds.includes(peer.peerId)).length;
  const { reportedAtMs, pendingPeerIds, approximateSize, approximateKeys } = region;
  const { intervalMs, keysWritten, keysRead, bytesWritten, bytesRead } = region;
  const isComplete = voters.length === view.settings.replicas && surplusLearners(region, view) <= 0;
  const lowOnSpace = voters.filter(({ storeId }) => isLowOnSpace(view.stores.get(storeId)?.stats)).length;
  return {
    regionId: region.regionId,
    downPeerIds,
    pendingPeerIds,
    approximateSize,
    approximateKeys,
    reportedMsAgo: reportedAtMs < 0 ? NEVER_MS : Math.max(0, Math.round(nowMs - reportedAtMs)),
    hasQuorum: live > voters.length / 2,
    fullyReplicated: isComplete && reportedAtMs >= 0 && downPeerIds.length === 0 && pendingPeerIds.length === 0,
    hasWantedPeers: hasWantedPeers(region, downPeerIds, view, nowMs),
    diskFull: lowOnSpace > 0 && lowOnSpace >= voters.length / 2,
    mergingWith: region.mergingWith,
    wantedLearners: wantedLearners(region, view),
    pinnedPeerIds: pinnedLearners(region, view).map(({ peerId }) => peerId),
    isolationProblem: withStoreNames(isolationProblem(region, live < view.settings.replicas, view, nowMs), view),
    traffic: keysWritten + keysRead === 0 ? null : { intervalMs, keysWritten, keysRead, bytesWritten, bytesRead },
    followerReads: region.peers.flatMap(({ storeId }) => followerReads(region.regionId, storeId, view, nowMs)),
  };
}

/** Surplus peers, as of a move, make no difference, whether they are healthy or not. */
function hasWantedPeers(region: RegionView, downPeerIds: number[], view: ClusterView, nowMs: number): boolean {
  if (region.reportedAtMs < 0) return false;
  const isHealthy = (peer: RegionPeer) => !downPeerIds.includes(peer.peerId) && !isBehind(region, peer, nowMs);
  const voters = votersOf(region).filter(isHealthy).length;
  const learners = region.peers.filter(isHealthy).length - voters;
  return voters >= view.settings.replicas && learners >= wantedLearners(region, view);
}

function isBehind(region: RegionView, peer: RegionPeer, nowMs: number): boolean {
  const sinceMs = pendingSince(region, peer.peerId);
  if (sinceMs === undefined) return false;
  if (nowMs - region.steadySinceMs < NEW_LEADER_MS) return false;
  // A voter has caught up before its promotion, but a learner may never have had the data.
  return !isVoter(peer) || nowMs - sinceMs >= BRIEF_PROBE_MS;
}

/** Built lazily, so that it adds no cost to heartbeats. */
const READS_BY_REGION = new WeakMap<StoreStats, ReadonlyMap<number, FollowerReads>>();

function followerReads(regionId: number, storeId: number, view: ClusterView, nowMs: number): FollowerReadsInit[] {
  const stats = view.stores.get(storeId)?.stats;
  if (stats === undefined || stats.followerReads.length === 0 || isDown(storeId, view, nowMs)) return [];
  const byRegion = READS_BY_REGION.get(stats) ?? new Map(stats.followerReads.map((reads) => [reads.regionId, reads]));
  READS_BY_REGION.set(stats, byRegion);
  const reads = byRegion.get(regionId);
  if (reads === undefined) return [];
  const intervalMs = Math.max(0, stats.intervalEnd - stats.intervalStart);
  return [{ regionId, storeId, intervalMs, keysRead: reads.keysRead, bytesRead: reads.bytesRead }];
}

function isDown(storeId: number, view: ClusterView, nowMs: number): boolean {
  const store = view.stores.get(storeId);
  if (store === undefined || storeHealth(store, nowMs, view.settings) !== "up") return true;
  return !store.isConnected && nowMs - store.lastHeartbeatMs > STORE_RECONNECT_MS;
}

function hasFault(region: RegionView, peer: { peerId: number; storeId: number }, view: ClusterView): boolean {
  return view.stores.get(peer.storeId)?.faults.get(region.regionId)?.peerId === peer.peerId;
}
