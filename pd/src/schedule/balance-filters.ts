/**
 * Filters shared by the balancing schedulers. Balancing is optional, so it moves only healthy regions and never makes
 * one less safe.
 */
import {
  avoidsLeaders,
  isBusyStore,
  isEvictingLeaders,
  isolationRefusal,
  isVoter,
  keyspaceOf,
  peerOnStore,
  rangesOverlap,
  regionScore,
  type RegionPeer,
  type RegionView,
  type StoreView,
} from "../cluster/index.js";
import { leaderCandidates, type OperationKind, type Step } from "../operations/index.js";
import type { ScheduleContext } from "./context.js";
import { addPeerSteps, isHealthyRegion, removePeerStep } from "./move-steps.js";
import {
  isolationStoreIds,
  placementRefusal,
  roleOf,
  AMPLE_SPACE_RATIO,
  sharedDomains,
  usedRatio,
} from "./placement.js";

/** Disk usage within this ratio counts as equal, because stores on one file system measure it at different moments. */
const SAME_RATIO = 0.01;
/** A disk counts as clearly fuller than another if their usage ratios differ by this much. */
export const USAGE_MARGIN_RATIO = 0.1;

/** The stores that may be given a peer. */
export function peerTargets(context: ScheduleContext): StoreView[] {
  return context.view.stores
    .all()
    .filter(
      (store) =>
        placementRefusal(store, context) === undefined &&
        !isBusyStore(store) &&
        !isEvictingLeaders(store, context.nowMs),
    );
}

/**
 * Whether balancing may give the store leaders. One with recurring pauses gets none even before it is marked as slow.
 */
export function wantsLeaders(store: StoreView | undefined): boolean {
  return !avoidsLeaders(store) && (store?.probes?.latency.pauseMs ?? 0) === 0;
}

/** The voters that may be given the leadership; those with the fewest leaders first. */
export function leaderTargets(region: RegionView, { view, nowMs }: ScheduleContext): RegionPeer[] {
  return leaderCandidates(region, view, nowMs).filter(({ storeId }) => {
    const store = view.stores.get(storeId);
    return !isBusyStore(store) && wantsLeaders(store);
  });
}

/** The stores with enough free disk space; if all are filling, those close to the emptiest. */
export function storesWithSpace(context: ScheduleContext, open = peerTargets(context)): StoreView[] {
  const least = open.reduce((ratio, store) => Math.min(ratio, usedRatio(store, context)), 1);
  return open.filter((store) => usedRatio(store, context) <= Math.max(AMPLE_SPACE_RATIO, least + USAGE_MARGIN_RATIO));
}

/** Whether an operation of this kind may begin on the region. */
export function isSchedulable(
  { regionId, leaderPeerId }: RegionView,
  kind: OperationKind,
  context: ScheduleContext,
): boolean {
  return leaderPeerId !== 0 && !context.isBusy(regionId) && !context.isInBackoff(regionId, kind);
}

/** Returns a test for regions that are still being scattered, which balancing skips. */
export function scattering({ view, nowMs }: ScheduleContext): (region: RegionView) => boolean {
  const splitGroups = view.settings.scatterLimit === 0 ? [] : view.splitGroups.pending(nowMs);
  return (region) => splitGroups.some((group) => rangesOverlap(group, region));
}

/**
 * Whether it is a keyspace (a virtual etcd cluster) below the minimum size score. Those are balanced by count, not by
 * size.
 */
export function isSmallKeyspace(region: RegionView): boolean {
  return keyspaceOf(region) !== undefined && region.approximateSize < regionScore(region);
}

/** The region's peer on a store, if balancing may move it. Manually added (pinned) learners stay. */
export function movablePeer(region: RegionView, storeId: number, context: ScheduleContext): RegionPeer | undefined {
  const isMovable = !context.view.pins.has(storeId, region) && isHealthyRegion(region, context);
  return isMovable ? peerOnStore(region, storeId) : undefined;
}

/**
 * Whether the peer may go to `target`: never to a filling disk that is fuller, nor into a worse spread over failure
 * domains, of the voters or of all peers.
 */
export function canMovePeerTo(
  region: RegionView,
  peer: RegionPeer,
  target: StoreView,
  context: ScheduleContext,
): boolean {
  const { view } = context;
  const source = view.stores.get(peer.storeId);
  if (source === undefined || peerOnStore(region, target.storeId) !== undefined) return false;
  if (
    usedRatio(target, context, regionScore(region)) >
    Math.max(AMPLE_SPACE_RATIO, usedRatio(source, context) + SAME_RATIO)
  )
    return false;
  const spreadsAsWell = [roleOf(peer), "learner" as const].every((role) => {
    const others = isolationStoreIds(region, role, [peer.peerId]);
    return sharedDomains(target, others, context) <= sharedDomains(source, others, context);
  });
  if (!spreadsAsWell || view.pins.has(target.storeId, region)) return false;
  if (isVoter(peer) && isolationRefusal(region, target.storeId, [peer.peerId], view) !== undefined) return false;
  return context.addFailures(region.regionId, target.storeId) === 0;
}

/** The removal must be the last step: hot-regions.ts inserts a leader transfer just before it. */
export function movePeerSteps(peer: RegionPeer, target: StoreView): readonly Step[] {
  return [...addPeerSteps(roleOf(peer), target.storeId), removePeerStep(peer)];
}

export function transferStep({ storeId, peerId }: RegionPeer): Step {
  return { kind: "transferLeader", storeId, peerId };
}

/** Leaders of a store, with what running operations will change. */
export function leaderCount(storeId: number, context: ScheduleContext): number {
  return context.view.regions.usage(storeId).leaderRegionIds.size + context.influence(storeId).leaders;
}

/** Adds to a store's entry. */
export function addTo(counts: Map<number, number>, storeId: number, change: number): void {
  counts.set(storeId, (counts.get(storeId) ?? 0) + change);
}
