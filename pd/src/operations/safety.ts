/**
 * Checks that a membership change keeps a live quorum, and which peers may lead. Used when an operation is planned, and
 * again before each step. Pure.
 */
import {
  avoidsLeaders,
  isBusyStore,
  isEvictingLeaders,
  isLiveStore,
  isStalled,
  peerById,
  votersOf,
  type ClusterView,
  type RegionPeer,
  type RegionView,
} from "../cluster/index.js";

/** The result of a quorum check, with the counts as text. */
export type QuorumCheck =
  | { readonly isSafe: true; readonly rationale: string }
  | { readonly isSafe: false; readonly reason: string };

/**
 * Whether a peer can be counted on: its store answers, its leader is in contact with it, it has its data and no fault.
 */
export function isLivePeer(region: RegionView, peer: RegionPeer, view: ClusterView, nowMs: number): boolean {
  const store = view.stores.get(peer.storeId);
  return (
    isLiveStore(store, nowMs, view.settings) &&
    !region.downPeerIds.includes(peer.peerId) &&
    !region.pendingPeerIds.includes(peer.peerId) &&
    store?.faults.get(region.regionId)?.peerId !== peer.peerId
  );
}

/** Checks that the voters other than `peerId` have a live quorum. Removing a learner is always safe. */
export function checkRemovalQuorum(region: RegionView, peerId: number, view: ClusterView, nowMs: number): QuorumCheck {
  const voters = votersOf(region);
  const rest = voters.filter((peer) => peer.peerId !== peerId);
  if (rest.length === voters.length) return { isSafe: true, rationale: `peer ${peerId} does not vote` };
  return checkQuorum(region, rest, `without peer ${peerId}`, view, nowMs);
}

/** Checks that the current voters have a live quorum, without which nothing can commit. */
export function checkLiveMajority(region: RegionView, view: ClusterView, nowMs: number): QuorumCheck {
  return checkQuorum(region, votersOf(region), "as it is", view, nowMs);
}

/** Checks that the voters and the learner `peerId` together have a live quorum. */
export function checkPromotionQuorum(
  region: RegionView,
  peerId: number,
  view: ClusterView,
  nowMs: number,
): QuorumCheck {
  const learner = peerById(region, peerId);
  if (learner === undefined) return { isSafe: false, reason: `peer ${peerId} is not a member` };
  const voters = votersOf(region).filter((peer) => peer.peerId !== peerId);
  return checkQuorum(region, [...voters, learner], `with peer ${peerId}`, view, nowMs);
}

function checkQuorum(
  region: RegionView,
  voters: readonly RegionPeer[],
  change: string,
  view: ClusterView,
  nowMs: number,
): QuorumCheck {
  const live = voters.filter((peer) => isLivePeer(region, peer, view, nowMs)).length;
  const needed = Math.floor(voters.length / 2) + 1;
  const counted = `${change} ${live} of ${voters.length} voters are live, ${needed} needed`;
  return live >= needed ? { isSafe: true, rationale: counted } : { isSafe: false, reason: counted };
}

/**
 * Why `peer` cannot take the region's leadership, or undefined if it can. `peer` must be an element of `region.peers`
 * itself: a copy is taken for a learner.
 */
export function leaderRefusal(
  region: RegionView,
  peer: RegionPeer,
  view: ClusterView,
  nowMs: number,
): string | undefined {
  if (!votersOf(region).includes(peer)) return `peer ${peer.peerId} is a learner`;
  const store = view.stores.get(peer.storeId);
  if (store === undefined || !isLivePeer(region, peer, view, nowMs)) return `peer ${peer.peerId} is down or pending`;
  if (isStalled(store)) return `store ${store.storeId} is busy`;
  return isEvictingLeaders(store, nowMs) ? `leaders are being evicted from store ${store.storeId}` : undefined;
}

/**
 * The voters that may take the leadership now, without the present leader; those with the fewest leaders first, those
 * on busy stores, stores that avoid leaders and then slow stores last.
 */
export function leaderCandidates(region: RegionView, view: ClusterView, nowMs: number): readonly RegionPeer[] {
  const leaders = (peer: RegionPeer) => view.regions.usage(peer.storeId).leaderRegionIds.size;
  const busy = (peer: RegionPeer) => Number(isBusyStore(view.stores.get(peer.storeId)));
  const slow = (peer: RegionPeer) => Number(view.stores.get(peer.storeId)?.isAvoided);
  const avoids = (peer: RegionPeer) => Number(avoidsLeaders(view.stores.get(peer.storeId)));
  return votersOf(region)
    .filter((peer) => peer.peerId !== region.leaderPeerId && leaderRefusal(region, peer, view, nowMs) === undefined)
    .sort(
      (a, b) =>
        slow(a) - slow(b) ||
        avoids(a) - avoids(b) ||
        busy(a) - busy(b) ||
        leaders(a) - leaders(b) ||
        a.storeId - b.storeId,
    );
}
