/**
 * Moves leaders off the stores for which an EvictLeaders request has not expired, such as before a restart, and
 * off those that avoid leaders. A leader
 * stays while no other voter can take over. The leaders of draining stores are moved by a checker instead.
 */
import { avoidsLeaders, describeRegion } from "../../cluster/index.js";
import { leaderCandidates, PRIORITY } from "../../operations/index.js";
import { leaderTargets } from "../balance-filters.js";
import type { ClusterScheduler } from "../context.js";

export const evictLeadersScheduler: ClusterScheduler = {
  kind: "evict-leader",
  backsOffWhenIdle: false,
  limit: (settings) => settings.operationLimit,
  *propose(context) {
    const { view, nowMs } = context;
    for (const store of view.stores.all()) {
      const isEvicted = store.evictLeadersUntilMs > nowMs;
      if (!isEvicted && !(store.isConnected && avoidsLeaders(store))) continue;
      const { leaderRegionIds } = view.regions.usage(store.storeId);
      for (const regionId of leaderRegionIds) {
        const region = view.regions.get(regionId);
        if (region === undefined || context.isBusy(regionId) || context.isInBackoff(regionId, "evict-leader")) continue;
        const [successor] = isEvicted ? leaderCandidates(region, view, nowMs) : leaderTargets(region, context);
        if (successor === undefined) continue;
        yield {
          regionId,
          steps: [{ kind: "transferLeader", storeId: successor.storeId, peerId: successor.peerId }],
          priority: PRIORITY.normal,
          reason: `leaders are being evicted from store ${store.storeId} (${leaderRegionIds.size} there): ${describeRegion(region)} goes to store ${successor.storeId}`,
        };
      }
    }
  },
};
