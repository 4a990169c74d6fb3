/** Evens out the number of leaders: from the store with the most to the one with the fewest that has a voter of the region. */
import { describeRegion, type StoreView } from "../../cluster/index.js";
import { leaderCandidates, PRIORITY } from "../../operations/index.js";
import type { ClusterScheduler, Move, ScheduleContext } from "../context.js";
import { acceptsLeaders } from "../placement.js";

/** A transfer must leave the source with at least as many leaders as the target has then: no swing back. */
const MIN_DIFFERENCE = 2;

export const balanceLeadersScheduler: ClusterScheduler = {
  kind: "balance-leader",
  canWait: true,
  limit: (settings) => settings.leaderBalanceLimit,
  *propose(context) {
    const counts = new Map<number, number>();
    for (const store of context.view.stores.all()) {
      if (acceptsLeaders(store, context)) counts.set(store.storeId, leaderCount(store, context));
    }
    for (let move; (move = proposeOne(counts, context)) !== undefined;) yield move;
  },
};

function leaderCount(store: StoreView, context: ScheduleContext): number {
  return context.view.regions.usage(store.storeId).leaderRegionIds.size + context.influence(store.storeId).leaders;
}

function proposeOne(counts: Map<number, number>, context: ScheduleContext): Move | undefined {
  const { view, nowMs } = context;
  const bySize = [...counts].sort((a, b) => b[1] - a[1]);
  const least = bySize.at(-1)?.[1] ?? 0;
  for (const [sourceId, sourceCount] of bySize) {
    if (sourceCount - least < MIN_DIFFERENCE) return undefined;
    for (const regionId of view.regions.usage(sourceId).leaderRegionIds) {
      const region = view.regions.get(regionId);
      if (region === undefined || context.isBusy(regionId)) continue;
      if (context.isHeldBack(regionId, "balance-leader")) continue;
      const heir = leaderCandidates(region, view, nowMs)
        .filter((peer) => counts.has(peer.storeId))
        .sort((a, b) => (counts.get(a.storeId) ?? 0) - (counts.get(b.storeId) ?? 0))[0];
      const targetCount = heir === undefined ? undefined : counts.get(heir.storeId);
      if (heir === undefined || targetCount === undefined || sourceCount - targetCount < MIN_DIFFERENCE) continue;
      counts.set(sourceId, sourceCount - 1);
      counts.set(heir.storeId, targetCount + 1);
      return {
        regionId,
        steps: [{ kind: "transferLeader", storeId: heir.storeId, peerId: heir.peerId }],
        priority: PRIORITY.balance,
        reason: `store ${sourceId} leads ${sourceCount} regions, store ${heir.storeId} ${targetCount}: ${describeRegion(region)} moves its leader`,
      };
    }
  }
  return undefined;
}
