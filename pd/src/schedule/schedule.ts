/** The planner's two entry points: run the checkers on one region, and run one scheduler on the cluster. */
import { isLiveStore, type RegionView } from "../cluster/index.js";
import type { Proposal } from "../operations/index.js";
import { CHECKERS } from "./checkers/index.js";
import type { ClusterScheduler, ScheduleContext } from "./context.js";

/**
 * Asks the checkers in order what the region needs. A region without a live leader cannot be changed, so nothing is
 * asked.
 */
export function checkRegion(region: RegionView, context: ScheduleContext): Proposal | undefined {
  const { view, nowMs } = context;
  const { regionId } = region;
  if (region.leaderPeerId === 0 || context.isBusy(regionId)) return undefined;
  if (!isLiveStore(view.stores.get(region.leaderStoreId), nowMs, view.settings)) return undefined;
  for (const check of CHECKERS) {
    const found = check(region, context);
    if (found !== undefined && !context.isInBackoff(regionId, found.kind))
      return { ...found, regionId, origin: "checker" };
  }
  return undefined;
}

/** Asks one scheduler for up to `capacity` proposals of operations, none of them on a busy region. */
export function proposeBalance(
  scheduler: ClusterScheduler,
  context: ScheduleContext,
  capacity: number,
): readonly Proposal[] {
  if (capacity <= 0) return [];
  const proposals = new Map<number, Proposal>();
  const isBusy = (regionId: number) => proposals.has(regionId) || context.isBusy(regionId);
  for (const move of scheduler.propose({ ...context, isBusy })) {
    if (!isBusy(move.regionId)) proposals.set(move.regionId, { ...move, kind: scheduler.kind, origin: "scheduler" });
    if (proposals.size === capacity) break;
  }
  return [...proposals.values()];
}
