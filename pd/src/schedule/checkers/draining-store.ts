/**
 * Empties draining stores: transfers the leader, then replaces the peer. A drain is an explicit request, so it
 * continues if the store disconnects.
 */
import { describeRegion } from "../../cluster/index.js";
import { leaderCandidates, PRIORITY } from "../../operations/index.js";
import type { Checker } from "../context.js";
import { planReplacement } from "../move-steps.js";

export const drainingStoreChecker: Checker = (region, context) => {
  const { view, nowMs } = context;
  for (const peer of region.peers) {
    const store = view.stores.get(peer.storeId);
    if (store?.lifecycle !== "draining") continue;
    const head = { priority: PRIORITY.normal } as const;
    const left = view.regions.usage(store.storeId).regionIds.size;
    const drain = `store ${store.storeId} is draining, ${left} of ${Math.max(store.drainTotal, left)} regions left`;
    const successor = peer.peerId === region.leaderPeerId ? leaderCandidates(region, view, nowMs)[0] : undefined;
    if (successor !== undefined && !context.isInBackoff(region.regionId, "drain-leader")) {
      const steps = [{ kind: "transferLeader", storeId: successor.storeId, peerId: successor.peerId }] as const;
      const reason = `${drain}: ${describeRegion(region)} is led there, store ${successor.storeId} takes over`;
      return { ...head, kind: "drain-leader", steps, reason };
    }
    const plan = planReplacement(region, peer, context);
    if (plan.kind === "none") continue;
    const reason = `${drain}: ${describeRegion(region)} leaves it, ${plan.rationale}`;
    return { ...head, kind: "drain-region", steps: plan.steps, reason };
  }
  return undefined;
};
