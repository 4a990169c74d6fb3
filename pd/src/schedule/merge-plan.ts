/** Plans a merge: the source region's peers move to the target's stores, and the target then absorbs it. Pure. */
import { bytesText } from "@rhea/common";
import {
  sharedBoundary,
  describeRegion,
  isJoint,
  isolationRefusal,
  isVoter,
  keyspaceMergeBlocker,
  peerOnStore,
  type RegionPeer,
  type RegionView,
} from "../cluster/index.js";
import { mergeBlocker, mergeStep, type Step } from "../operations/index.js";
import type { ScheduleContext } from "./context.js";
import { addPeerSteps, addVoterSteps, removePeerStep, type MovePlan } from "./move-steps.js";
import { placementRefusal, sharedDomains } from "./placement.js";

const none = (reason: string): MovePlan => ({ kind: "none", reason, isTransient: false });

/** The regions before and after it, as far as they are known. */
export function adjacentRegions(region: RegionView, { view }: ScheduleContext): readonly RegionView[] {
  const after = region.endKey === "" ? undefined : view.regions.find(region.endKey);
  return [view.regions.endingAt(region.startKey), after].filter((other) => other !== undefined);
}

/** Plans to merge `source` into the one of these neighbours that takes the fewest steps, then the smaller one. */
export function planBestMerge(source: RegionView, targets: readonly RegionView[], context: ScheduleContext): MovePlan {
  const plans = targets
    .toSorted((a, b) => a.approximateSize - b.approximateSize)
    .map((target) => planMergeInto(source, target, context));
  const [best] = plans.filter((plan) => plan.kind === "steps").sort((a, b) => a.steps.length - b.steps.length);
  const reasons = new Set(plans.flatMap((plan) => (plan.kind === "none" ? plan.reason : [])));
  return best ?? none([...reasons].join("; ") || "it has no neighbour to merge with");
}

/**
 * Plans a merge that someone asks for, even if the regions are not small or idle. The result must still be within the
 * split thresholds. Without `target` PD chooses.
 */
export function planRequestedMerge(source: RegionView, target: RegionView | undefined, context: ScheduleContext) {
  const neighbours = adjacentRegions(source, context);
  if (target === undefined) return planBestMerge(source, neighbours, context);
  if (sharedBoundary(source, target) !== undefined) return planMergeInto(source, target, context);
  const known = neighbours.map(({ regionId }) => regionId).join(" and ") || "none";
  return none(`region ${target.regionId} is not its neighbour (its neighbours: ${known})`);
}

function planMergeInto(source: RegionView, target: RegionView, context: ScheduleContext): MovePlan {
  const { view, nowMs } = context;
  const keyspaceBlocker =
    keyspaceMergeBlocker(source, view.settings, nowMs) ?? keyspaceMergeBlocker(target, view.settings, nowMs);
  if (keyspaceBlocker !== undefined) return none(keyspaceBlocker);
  const { regionMaxBytes, regionMaxKeys } = view.settings;
  const [bytes, keys] = [
    source.approximateSize + target.approximateSize,
    source.approximateKeys + target.approximateKeys,
  ];
  const size = `${bytesText(bytes)} and ${keys} keys`;
  if (bytes > regionMaxBytes || keys > regionMaxKeys) {
    const limits = `regionMaxBytes is ${regionMaxBytes}, regionMaxKeys ${regionMaxKeys}`;
    return none(`with region ${target.regionId} it would have ${size}, and be split again (${limits})`);
  }
  const blocker =
    mergeBlocker(source, target.regionId, view, nowMs) ?? mergeBlocker(target, source.regionId, view, nowMs);
  if (blocker !== undefined) return none(blocker);
  if (isJoint(source) || isJoint(target)) return none("a change of members is under way");
  // Both regions must be pinned on the same stores. Otherwise the merge would remove a manually added learner, or
  // extend it to other keys.
  const pinned = [...view.pins.storesOf(source), ...view.pins.storesOf(target)];
  const mismatched = pinned.find((storeId) => view.pins.has(storeId, source) !== view.pins.has(storeId, target));
  if (mismatched !== undefined)
    return none(
      `only one of it and region ${target.regionId} has a pinned learner on store ${mismatched}: pin both or neither`,
    );
  const steps = alignmentSteps(source, target, context);
  for (const step of steps) {
    // Its voters end up on the same stores as the target's.
    const violation = step.kind === "promote" ? isolationRefusal(target, step.storeId, [], view) : undefined;
    if (step.kind === "promote" && violation !== undefined) return none(`store ${step.storeId} is ${violation}`);
    const store = step.kind === "addLearner" && step.peerId === 0 ? view.stores.get(step.storeId) : undefined;
    const refusal = store && placementRefusal(store, context);
    if (store && refusal !== undefined) return none(`store ${store.storeId} can take no peer: ${refusal}`);
  }
  const rationale = `merging into ${describeRegion(target)}, together ${size}`;
  return { kind: "steps", steps: [...steps, mergeStep(source, target)], rationale };
}

/**
 * Adds each voter's replacement before removing it. A voter is never demoted: it is removed, and a learner is added.
 */
function alignmentSteps(source: RegionView, target: RegionView, context: ScheduleContext): readonly Step[] {
  const votesOn = (region: RegionView, storeId: number) =>
    region.peers.some((peer) => peer.storeId === storeId && isVoter(peer));
  // On a tie the leader goes last, so that leadership moves only once.
  const leaving = source.peers
    .filter((peer) => isVoter(peer) && !votesOn(target, peer.storeId))
    .sort((a, b) => Number(a.peerId === source.leaderPeerId) - Number(b.peerId === source.leaderPeerId));
  const steps: Step[] = [];
  let voters = source.peers.filter(isVoter).length;
  const wanted = target.peers.filter(isVoter);
  for (const { storeId } of wanted.filter((peer) => !votesOn(source, peer.storeId))) {
    steps.push(...addVoterSteps(storeId, peerOnStore(source, storeId)?.peerId));
    const removed = ++voters > wanted.length ? leaving.splice(nearestTo(storeId, leaving, context), 1) : [];
    voters -= removed.length;
    steps.push(...removed.map(removePeerStep));
  }
  steps.push(...leaving.map(removePeerStep));
  for (const { storeId } of target.peers.filter((peer) => !isVoter(peer))) {
    const present = peerOnStore(source, storeId);
    if (present === undefined || isVoter(present)) steps.push(...addPeerSteps("learner", storeId));
  }
  const surplus = source.peers.filter((peer) => !isVoter(peer) && peerOnStore(target, peer.storeId) === undefined);
  return [...steps, ...surplus.map(removePeerStep)];
}

/**
 * The index of the peer that shares most failure domains with the store. It is removed first, so that one zone does not
 * have two voters while the next peer is copied.
 */
function nearestTo(storeId: number, peers: readonly RegionPeer[], context: ScheduleContext): number {
  const store = context.view.stores.get(storeId);
  const shared = peers.map((peer) => (store === undefined ? 0 : sharedDomains(store, [peer.storeId], context)));
  return shared.indexOf(Math.max(...shared));
}
