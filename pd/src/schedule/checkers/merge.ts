/**
 * Merges a small region into a neighbour once both have been idle for `mergeAfterMs`. Unless the region is empty, the
 * result stays well below the split thresholds.
 */
import { bytesText } from "@rhea/common";
import { sharedBoundary, describeRegion, isBusyStore, peerOnStore, type RegionView } from "../../cluster/index.js";
import { PRIORITY } from "../../operations/index.js";
import { limitOf } from "../operation-limiter.js";
import type { Checker, ScheduleContext } from "../context.js";
import { adjacentRegions, planBestMerge } from "../merge-plan.js";
import { isHealthyRegion } from "../move-steps.js";

/**
 * A merged region may reach this share of the split thresholds. The halves of a size split together exceed a threshold,
 * so they merge again only after a quarter of their data is deleted.
 */
const FILL_RATIO = 0.75;
/** The time that a leader needs after a merge or an election to measure and report size and load. */
const MEASURE_MS = 15_000;

export const mergeChecker: Checker = (region, context) => {
  const { view, nowMs } = context;
  const { mergeMaxBytes, mergeMaxKeys, mergeAfterMs } = view.settings;
  // After a large delete every region is a candidate, so check the limit before planning.
  if (context.countOf("merge") >= limitOf("merge", view.settings)) return undefined;
  const { approximateSize, approximateKeys } = region;
  if (approximateSize > mergeMaxBytes || approximateKeys > mergeMaxKeys || !isIdle(region, context)) return undefined;
  const targets = adjacentRegions(region, context).filter(
    (other) =>
      !context.isBusy(other.regionId) &&
      isIdle(other, context) &&
      fitsTogether(region, other, context) &&
      nowMs - view.regions.history.manualSplitAtMs(sharedBoundary(region, other) ?? "") >= 2 * mergeAfterMs &&
      other.peers.every(({ storeId }) => context.addFailures(region.regionId, storeId) === 0) &&
      other.peers.every(({ storeId }) => peerOnStore(region, storeId) ?? !isBusyStore(view.stores.get(storeId))),
  );
  const plan = targets.length === 0 ? undefined : planBestMerge(region, targets, context);
  if (plan?.kind !== "steps") return undefined;
  const idleS = Math.floor((nowMs - region.quietSinceMs) / 1000);
  const state = `has ${bytesText(approximateSize)} and ${approximateKeys} keys, and has been idle for ${idleS} s`;
  const reason = `${describeRegion(region)} ${state}: ${plan.rationale}`;
  return { kind: "merge", steps: plan.steps, priority: PRIORITY.balance, reason };
};

function isIdle(region: RegionView, context: ScheduleContext): boolean {
  const { mergeAfterMs } = context.view.settings;
  const hasLasted = (sinceMs: number, durationMs: number) => sinceMs >= 0 && context.nowMs - sinceMs >= durationMs;
  return (
    hasLasted(region.quietSinceMs, mergeAfterMs) &&
    hasLasted(region.steadySinceMs, Math.min(MEASURE_MS, mergeAfterMs)) &&
    isHealthyRegion(region, context)
  );
}

/**
 * Whether the merged region would stay well below the split thresholds. An empty source always fits, or it would remain
 * forever between two large regions.
 */
function fitsTogether(source: RegionView, target: RegionView, { view }: ScheduleContext): boolean {
  return (
    source.approximateKeys + source.approximateSize === 0 ||
    (source.approximateSize + target.approximateSize <= view.settings.regionMaxBytes * FILL_RATIO &&
      source.approximateKeys + target.approximateKeys <= view.settings.regionMaxKeys * FILL_RATIO)
  );
}
