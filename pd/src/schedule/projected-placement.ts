import type { RegionView } from "../cluster/index.js";
import type { Step } from "../operations/index.js";

/** The store that leads the region, and those that have its peers, once these steps are done. */
export function projectedPlacement(region: RegionView, steps: readonly Step[]) {
  let leaderId = region.leaderStoreId;
  const storeIds = new Set(region.peers.map(({ storeId }) => storeId));
  for (const step of steps) {
    if (step.kind === "transferLeader") leaderId = step.storeId;
    else if (step.kind === "addLearner") storeIds.add(step.storeId);
    else if (step.kind === "removePeer") storeIds.delete(step.storeId);
  }
  return { leaderId, storeIds };
}
