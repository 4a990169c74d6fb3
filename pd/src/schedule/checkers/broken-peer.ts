/**
 * Rebuilds a peer in `error` or condemned on a store that lives: removed, and added again as a new peer; elsewhere if it cannot live there, or if new
 * peers failed there of late and there is another place. A learner is only removed: if it is wanted, it is made up.
 */
import { describeRegion, isLiveStore, isolationRefusal, isVoter } from "../../cluster/index.js";
import { PRIORITY, proveRemoval } from "../../operations/index.js";
import type { Checker } from "../context.js";
import { addVoterSteps, planReplacement, removePeerStep } from "../move-steps.js";
import { placementRefusal } from "../placement.js";

export const brokenPeerChecker: Checker = (region, context) => {
  const { view, nowMs } = context;
  for (const peer of region.peers) {
    const store = view.stores.get(peer.storeId);
    const fault = store?.faults.get(region.regionId);
    if (store === undefined || fault?.peerId !== peer.peerId || peer.peerId === region.leaderPeerId) continue;
    if (!isLiveStore(store, nowMs, view.settings)) continue;
    // Its store lacks the memory. Its data are sound, and each new copy would stop too and be kept on that disk.
    if (fault.code === "SERVER_BUSY" && isVoter(peer)) continue;
    const head = { kind: "rebuild-peer", priority: PRIORITY.urgent } as const;
    const broken = `${describeRegion(region)} has peer ${peer.peerId} broken on live store ${peer.storeId} (${fault.code}: ${fault.message})`;
    const proof = proveRemoval(region, peer.peerId, view, nowMs);
    const isAllowed = !isVoter(peer) || isolationRefusal(region, peer.storeId, [], view) === undefined;
    const canStay = proof.holds && isAllowed && placementRefusal(store, context) === undefined;
    if (!canStay || !isVoter(peer) || context.misfits(region.regionId, store.storeId) > 0) {
      const plan = planReplacement(region, peer, context);
      if (plan.kind === "steps") return { ...head, steps: plan.steps, reason: `${broken}: ${plan.fact}` };
    }
    if (!canStay) continue;
    const steps = [removePeerStep(peer), ...addVoterSteps(peer.storeId)];
    return { ...head, steps, reason: `${broken}: removed and added again, ${proof.fact}` };
  }
  return undefined;
};
