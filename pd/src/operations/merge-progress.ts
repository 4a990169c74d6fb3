/**
 * Tracks a merge operation. It compares key ranges, not versions, because a merge that the stores roll back also raises
 * the version. Pure.
 */
import {
  sharedBoundary,
  describeRegion,
  descriptorOf,
  keyspaceMergeBlocker,
  peerOnStore,
  rangeCovers,
  storeHealth,
  type ClusterView,
  type RegionView,
} from "../cluster/index.js";
import type { Proposal } from "./operation.js";
import { isLivePeer } from "./safety.js";
import { hasCaughtUp, type MergeStep } from "./step.js";

/** The merge that an operation leads up to, if it does. */
export function mergeOf({ steps }: Pick<Proposal, "steps">): MergeStep | undefined {
  const last = steps.at(-1);
  return last?.kind === "merge" ? last : undefined;
}

/** Whether both have peers on the same stores, in the same roles. */
function areColocated(source: RegionView, target: RegionView): boolean {
  return (
    source.peers.length === target.peers.length &&
    source.peers.every(({ storeId, role }) => peerOnStore(target, storeId)?.role === role)
  );
}

/** How a merge has ended; undefined while it can continue. `isAligned`: the steps that move peers are done. */
export function mergeEnd(
  step: MergeStep,
  isAligned: boolean,
  view: ClusterView,
  nowMs: number,
): { readonly state: "succeeded" | "cancelled"; readonly message: string } | undefined {
  const target = view.regions.get(step.target.regionId);
  if (target !== undefined && rangeCovers(target, step.source)) return { state: "succeeded", message: "" };
  const source = view.regions.get(step.source.regionId);
  const cancel = (message: string) => ({ state: "cancelled", message }) as const;
  const isAsPlanned = source?.startKey === step.source.startKey && source.endKey === step.source.endKey;
  if (!isAsPlanned || target === undefined || sharedBoundary(source, target) === undefined)
    return cancel(`region ${step.source.regionId} or ${step.target.regionId} was split or merged meanwhile`);
  // From here on the stores decide, and nothing else can be done to either region.
  if (source.mergingWith === target.regionId || target.mergingWith === source.regionId) return undefined;
  if (isAligned ? !areColocated(source, target) : target.confVer !== step.target.confVer)
    return cancel(`the members of region ${source.regionId} or ${target.regionId} changed meanwhile`);
  const blocker =
    keyspaceMergeBlocker(source, view.settings, nowMs) ?? keyspaceMergeBlocker(target, view.settings, nowMs);
  if (blocker !== undefined) return cancel(blocker);
  const need = repairNeed(source, view, nowMs) ?? repairNeed(target, view, nowMs);
  return need === undefined ? undefined : cancel(`repair comes first: ${need}`);
}

/** Checkers skip a region that has an operation, so a merge must cancel itself when a repair is needed. */
function repairNeed({ regionId, peers }: RegionView, { stores, settings }: ClusterView, nowMs: number) {
  for (const { peerId, storeId } of peers) {
    const store = stores.get(storeId);
    if (store === undefined || storeHealth(store, nowMs, settings) === "down") return `store ${storeId} is down`;
    if (store.lifecycle !== "up") return `store ${storeId} is ${store.lifecycle}`;
    if (store.faults.get(regionId)?.peerId === peerId) return `peer ${peerId} on store ${storeId} is broken`;
  }
  return undefined;
}

/** Why the region cannot be merged now; undefined if it can. `otherId`: the region that it is to merge with. */
export function mergeBlocker(region: RegionView, otherId: number, view: ClusterView, nowMs: number) {
  const name = describeRegion(region);
  if (region.leaderPeerId === 0) return `no leader has reported ${name}`;
  if (region.mergingWith === otherId) return undefined;
  if (region.mergingWith !== 0) return `${name} is merging with region ${region.mergingWith}`;
  const lagging = region.peers.find(
    (peer) =>
      !isLivePeer(region, peer, view, nowMs) ||
      (peer.peerId !== region.leaderPeerId && !hasCaughtUp(region, peer.peerId)),
  );
  if (lagging !== undefined) return `peer ${lagging.peerId} of ${name} on store ${lagging.storeId} is down or behind`;
  return repairNeed(region, view, nowMs);
}

/** The step for two regions as they are now. */
export function mergeStep(source: RegionView, { regionId, confVer, version }: RegionView): MergeStep {
  return { kind: "merge", source: descriptorOf(source), target: { regionId, confVer, version } };
}
