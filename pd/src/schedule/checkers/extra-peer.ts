/**
 * Removes surplus peers: learners and voters above the wanted number, a lost one first, never the leader's.
 *
 * Nothing is removed while a voter is missing, or if the remaining voters would lack a live quorum. While a voter needs
 * replacing, a learner that could take its place is kept.
 */
import {
  describeRegion,
  learnersOf,
  surplusLearners,
  storeHealth,
  votersOf,
  wantedLearners,
  type RegionPeer,
  type RegionView,
} from "../../cluster/index.js";
import { isLivePeer, PRIORITY, checkRemovalQuorum } from "../../operations/index.js";
import type { Checker, ScheduleContext } from "../context.js";
import { isStuckLearner, isNeededForIsolation, removePeerStep } from "../move-steps.js";
import { sharedDomains, storeScore } from "../placement.js";

/** At or below this score, a voter is lost, broken or on a draining store. */
const LEAVING = -1e13;

export const extraPeerChecker: Checker = (region, context) => {
  const wanted = context.view.settings.replicas;
  if (region.peers.length <= wanted) return undefined;
  const voters = votersOf(region);
  if (voters.length < wanted) return undefined;
  const needsReplacement = voters.some((peer) => retentionScore(region, peer, voters, context) <= LEAVING);
  const learner = chooseLearner(region, needsReplacement, context);
  const canRemoveVoter = voters.length > wanted && !voters.some((peer) => mayReconnect(peer, context));
  const surplus = learner ?? (canRemoveVoter ? chooseSurplus(region, voters, context) : undefined);
  if (surplus === undefined) return undefined;
  const quorum = checkRemovalQuorum(region, surplus.peerId, context.view, context.nowMs);
  if (!quorum.isSafe) return undefined;
  const counted = `${describeRegion(region)} has ${voters.length} voters and ${region.peers.length - voters.length} learners, ${wanted} and ${wantedLearners(region, context.view)} wanted`;
  return {
    kind: "remove-extra-peer",
    steps: [removePeerStep(surplus)],
    priority: PRIORITY.normal,
    reason: `${counted}: peer ${surplus.peerId} on store ${surplus.storeId} is removed, ${quorum.rationale}`,
  };
};

/** A stuck learner, or else the least useful surplus one. A manually added (pinned) learner is never surplus. */
function chooseLearner(
  region: RegionView,
  needsReplacement: boolean,
  context: ScheduleContext,
): RegionPeer | undefined {
  const learners = learnersOf(region);
  const stuck = learners.find((peer) => isStuckLearner(region, peer, context));
  if (stuck !== undefined || surplusLearners(region, context.view) <= 0) return stuck;
  const rank = (peer: RegionPeer) => retentionScore(region, peer, region.peers, context);
  return learners
    .filter(
      (peer) =>
        !context.view.pins.has(peer.storeId, region) && !(needsReplacement && isPromotable(region, peer, context)),
    )
    .sort((a, b) => rank(a) - rank(b) || b.peerId - a.peerId)[0];
}

/**
 * Whether the peer's store is disconnected but still counts as up, as after a PD leader change. Peers cannot be ranked
 * for removal until it reconnects or times out.
 */
function mayReconnect({ storeId }: RegionPeer, { view, nowMs }: ScheduleContext): boolean {
  const store = view.stores.get(storeId);
  return store?.isConnected === false && storeHealth(store, nowMs, view.settings) === "up";
}

/**
 * Whether a learner could replace a lost or leaving voter. It may remain from an interrupted operation, and its store
 * may be briefly disconnected.
 */
function isPromotable(region: RegionView, peer: RegionPeer, context: ScheduleContext): boolean {
  const store = context.view.stores.get(peer.storeId);
  if (store?.lifecycle !== "up" || isStuckLearner(region, peer, context)) return false;
  return storeHealth(store, context.nowMs, context.view.settings) !== "down";
}

function chooseSurplus(
  region: RegionView,
  voters: readonly RegionPeer[],
  context: ScheduleContext,
): RegionPeer | undefined {
  const rank = (peer: RegionPeer) => retentionScore(region, peer, voters, context);
  return voters
    .filter((peer) => peer.peerId !== region.leaderPeerId && !isNeededForIsolation(region, peer, context))
    .map((peer) => ({ peer, rank: rank(peer) }))
    .sort((a, b) => a.rank - b.rank || b.peer.peerId - a.peer.peerId)[0]?.peer;
}

/**
 * The peer with the lowest score is removed: lost store, then broken or lagging, then draining, then shared failure
 * domain, then the fullest store. The constants only encode that order: each is far larger than the terms after it.
 */
function retentionScore(
  region: RegionView,
  peer: RegionPeer,
  among: readonly RegionPeer[],
  context: ScheduleContext,
): number {
  const { view, nowMs } = context;
  const store = view.stores.get(peer.storeId);
  if (store === undefined || storeHealth(store, nowMs, view.settings) === "down") return -1e15;
  if (!isLivePeer(region, peer, view, nowMs)) return -1e14;
  if (store.lifecycle === "draining") return LEAVING;
  const others = among.filter((other) => other !== peer).map((other) => other.storeId);
  return -sharedDomains(store, others, context) * 1e6 - storeScore(peer.storeId, context) / 1024 ** 3;
}
