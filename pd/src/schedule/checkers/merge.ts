/** Merges a small region into a neighbour once both have been idle for `mergeAfterMs`. The result stays well below the split thresholds. */
import { MERGE_LEVEL } from "@rhea/proto";
import { sharedBoundary, describeRegion, isBusyStore, peerOnStore, type RegionView } from "../../cluster/index.js";
import { PRIORITY } from "../../operations/index.js";
import { limitOf } from "../operation-limiter.js";
import type { Checker, ScheduleContext } from "../context.js";
import { adjacentRegions, planBestMerge } from "../merge-plan.js";
import { isHealthyRegion } from "../move-steps.js";
import { mebibytes } from "../placement.js";

/** The result has at most this share of the limits. The halves of a split have more than all of them together, so they stay apart until a quarter is deleted. */
const FILL_RATIO = 0.75;
/** This long after a merge or an election a leader has measured and reported size and load, ms. */
const MEASURE_MS = 15_000;

export const mergeChecker: Checker = (region, context) => {
  const { view, nowMs } = context;
  const { mergeMaxBytes, mergeMaxKeys, mergeAfterMs } = view.settings;
  // After a large delete every region is a candidate, so check the limit before planning.
  if (context.countOf("merge") >= limitOf("merge", view.settings) || view.featureLevel < MERGE_LEVEL) return undefined;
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
  const state = `has ${mebibytes(approximateSize)} and ${approximateKeys} keys, and has been idle for ${idleS} s`;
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

/** A region without keys brings its neighbour no nearer to a split, and would else stay for ever between two large ones. */
function fitsTogether(source: RegionView, target: RegionView, { view }: ScheduleContext): boolean {
  return (
    source.approximateKeys === 0 ||
    (source.approximateSize + target.approximateSize <= view.settings.regionMaxBytes * FILL_RATIO &&
      source.approximateKeys + target.approximateKeys <= view.settings.regionMaxKeys * FILL_RATIO)
  );
}
