/**
 * Replaces peers on down stores. With `repair: operator` the Kubernetes operator does that, except on tombstones and
 * unknown stores, which it does not track.
 */
import { describeRegion, storeHealth, type RegionPeer } from "../../cluster/index.js";
import { PRIORITY } from "../../operations/index.js";
import type { Checker, ScheduleContext } from "../context.js";
import { planReplacement } from "../move-steps.js";

export const downStoreChecker: Checker = (region, context) => {
  for (const peer of region.peers) {
    const why = lossOf(peer, context);
    if (why === undefined || !context.hasCapacity("replace-down-peer")) continue;
    const plan = planReplacement(region, peer, context);
    if (plan.kind === "none") continue;
    return {
      kind: "replace-down-peer",
      steps: plan.steps,
      priority: PRIORITY.urgent,
      reason: `${describeRegion(region)} has peer ${peer.peerId} on store ${peer.storeId}, ${why}: ${plan.rationale}`,
    };
  }
  return undefined;
};

/** Why a peer counts as lost with its store, or undefined. */
function lossOf(peer: RegionPeer, { view, nowMs }: ScheduleContext): string | undefined {
  const store = view.stores.get(peer.storeId);
  if (store === undefined) return "which is unknown";
  if (store.lifecycle === "tombstone") return "which is a tombstone";
  if (view.settings.repair === "operator" || storeHealth(store, nowMs, view.settings) !== "down") return undefined;
  if (store.diskLost) return "whose disk is lost";
  const seconds = (ms: number) => Math.round(ms / 1000);
  return `silent for ${seconds(nowMs - store.lastHeartbeatMs)} s, ${seconds(view.settings.maxDownTimeMs)} s allowed`;
}
