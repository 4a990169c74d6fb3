/** Evens out the size of stores: a voter or learner moves from the largest to the smallest while that does not turn them around. */
import {
  describeRegion,
  isEvictingLeaders,
  regionScore,
  type RegionPeer,
  type RegionView,
  type StoreView,
} from "../../cluster/index.js";
import { PRIORITY } from "../../operations/index.js";
import type { ClusterScheduler, Move, ScheduleContext } from "../context.js";
import { addPeerSteps, isWell, removePeerStep } from "../move-steps.js";
import { mebibytes, neighboursOf, placementRefusal, roleOf, sharedDomains, storeScore } from "../placement.js";

/** Differences below this share of the larger store are left alone. */
const TOLERANCE_RATIO = 0.05;
/** Regions looked at per pair of stores before the next pair is tried. */
const LOOK_AT = 64;

export const balanceRegionsScheduler: ClusterScheduler = {
  kind: "balance-region",
  canWait: true,
  limit: (settings) => settings.regionBalanceLimit,
  *propose(context) {
    const scores = new Map<number, number>();
    for (const store of context.view.stores.all()) {
      if (store.lifecycle === "up") scores.set(store.storeId, storeScore(store.storeId, context));
    }
    for (let move; (move = proposeOne(scores, context)) !== undefined;) yield move;
  },
};

function proposeOne(scores: Map<number, number>, context: ScheduleContext): Move | undefined {
  const byScore = [...scores].sort((a, b) => b[1] - a[1]);
  const targets = byScore
    .toReversed()
    .flatMap(([storeId]) => context.view.stores.get(storeId) ?? [])
    .filter((store) => placementRefusal(store, context) === undefined && !isEvictingLeaders(store, context.nowMs));
  for (const [sourceId, sourceScore] of byScore) {
    for (const target of targets) {
      const difference = sourceScore - (scores.get(target.storeId) ?? 0);
      if (difference <= sourceScore * TOLERANCE_RATIO) break;
      const found = findMove(sourceId, target, difference, context);
      if (found === undefined) continue;
      const { region, peer } = found;
      const targetScore = scores.get(target.storeId) ?? 0;
      scores.set(sourceId, sourceScore - regionScore(region));
      scores.set(target.storeId, targetScore + regionScore(region));
      return {
        regionId: region.regionId,
        steps: [...addPeerSteps(roleOf(peer), target.storeId), removePeerStep(peer)],
        priority: PRIORITY.balance,
        reason: `store ${sourceId} has ${mebibytes(sourceScore)}, store ${target.storeId} ${mebibytes(targetScore)}: ${describeRegion(region)} of ${mebibytes(regionScore(region))} moves`,
      };
    }
  }
  return undefined;
}

/** The largest movable region of the first {@link LOOK_AT} that are at most half the difference; a follower's peer before a leader's. */
function findMove(
  sourceId: number,
  target: StoreView,
  difference: number,
  context: ScheduleContext,
): { region: RegionView; peer: RegionPeer } | undefined {
  let best: { region: RegionView; peer: RegionPeer; rank: number } | undefined;
  let looked = 0;
  for (const regionId of context.view.regions.usage(sourceId).regionIds) {
    if (looked >= LOOK_AT && best !== undefined) break;
    const region = context.view.regions.get(regionId);
    if (region === undefined || context.isBusy(regionId)) continue;
    looked++;
    const peer = region.peers.find((candidate) => candidate.storeId === sourceId);
    if (peer === undefined || regionScore(region) * 2 > difference) continue;
    if (!canMove(region, peer, target, context)) continue;
    const rank = regionScore(region) - (region.leaderStoreId === sourceId ? 1e15 : 0);
    if (best === undefined || rank > best.rank) best = { region, peer, rank };
  }
  return best;
}

/** Only a region in full health moves, and never into a worse spread over failure domains, of its voters or of all its peers. Pins stay as they are. */
function canMove(region: RegionView, peer: RegionPeer, target: StoreView, context: ScheduleContext): boolean {
  const { view } = context;
  if (region.leaderPeerId === 0) return false;
  if (region.peers.some((other) => other.storeId === target.storeId)) return false;
  if (view.pins.has(peer.storeId, region) || view.pins.has(target.storeId, region)) return false;
  if (!isWell(region, context)) return false;
  if (context.isHeldBack(region.regionId, "balance-region")) return false;
  if (context.misfits(region.regionId, target.storeId) > 0) return false;
  const source = view.stores.get(peer.storeId);
  return [roleOf(peer), "learner" as const].every((role) => {
    const others = neighboursOf(region, role, [peer.peerId]);
    return source !== undefined && sharedDomains(target, others, context) <= sharedDomains(source, others, context);
  });
}
