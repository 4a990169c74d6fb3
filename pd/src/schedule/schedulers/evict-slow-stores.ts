/** Moves leaders off slow stores. A leader stays if no voter on a healthy store can take over. */
import { describeSlowCause } from "@rhea/proto";
import { avoidsLeaders, describeRegion, type RegionPeer } from "../../cluster/index.js";
import { leaderCandidates, PRIORITY } from "../../operations/index.js";
import { addTo, isSchedulable, leaderCount, transferStep } from "../balance-filters.js";
import type { ClusterScheduler } from "../context.js";

export const evictSlowStoresScheduler: ClusterScheduler = {
  kind: "evict-slow-store",
  backsOffWhenIdle: false,
  limit: (settings) => settings.slowStoreEvictLimit,
  *propose(context) {
    const { view, nowMs } = context;
    const proposed = new Map<number, number>();
    const leaders = ({ storeId }: RegionPeer) => leaderCount(storeId, context) + (proposed.get(storeId) ?? 0);
    const avoids = ({ storeId }: RegionPeer) => Number(avoidsLeaders(view.stores.get(storeId)));
    for (const { storeId, isAvoided, isConnected, slowCause } of view.stores.all()) {
      if (!isAvoided || !isConnected) continue;
      for (const regionId of view.regions.usage(storeId).leaderRegionIds) {
        const region = view.regions.get(regionId);
        if (region === undefined || !isSchedulable(region, "evict-slow-store", context)) continue;
        const [successor] = leaderCandidates(region, view, nowMs)
          .filter((peer) => view.stores.get(peer.storeId)?.isAvoided === false)
          .sort((a, b) => avoids(a) - avoids(b) || leaders(a) - leaders(b));
        if (successor === undefined) continue;
        addTo(proposed, successor.storeId, 1);
        yield {
          regionId,
          steps: [transferStep(successor)],
          priority: PRIORITY.normal,
          reason: `store ${storeId} has a ${describeSlowCause(slowCause)}: ${describeRegion(region)} goes to store ${successor.storeId}`,
        };
      }
    }
  },
};
