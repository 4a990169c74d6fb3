/**
 * Adds missing learners (read replicas): manually pinned ones on their stores, others up to the setting. It waits while
 * a voter is missing. The operation kind is "make-up-learner", after TiKV's make-up-replica.
 */
import {
  describeRegion,
  learnersOf,
  peerOnStore,
  surplusLearners,
  votersOf,
  wantedLearners,
  type RegionView,
} from "../../cluster/index.js";
import { hasCaughtUp, PRIORITY, checkLiveMajority } from "../../operations/index.js";
import type { Checker, ScheduleContext } from "../context.js";
import { addPeerSteps } from "../move-steps.js";
import { chooseStore, placementRefusal } from "../placement.js";

export const missingLearnerChecker: Checker = (region, context) => {
  const { view, nowMs } = context;
  if (view.settings.learners === 0 && view.pins.storesOf(region).length === 0) return undefined;
  if (votersOf(region).length < view.settings.replicas) return undefined;
  const next = nextLearner(region, context);
  if (next === undefined || !checkLiveMajority(region, view, nowMs).isSafe) return undefined;
  return {
    kind: "make-up-learner",
    steps: addPeerSteps("learner", next.storeId, next.peerId),
    priority: PRIORITY.balance,
    reason: `${describeRegion(region)} ${next.why}`,
  };
};

function nextLearner(
  region: RegionView,
  context: ScheduleContext,
): { readonly storeId: number; readonly peerId: number; readonly why: string } | undefined {
  const { view } = context;
  for (const storeId of view.pins.storesOf(region)) {
    const store = view.stores.get(storeId);
    if (store === undefined || peerOnStore(region, storeId) !== undefined) continue;
    if (placementRefusal(store, context) === undefined)
      return { storeId, peerId: 0, why: `lacks its pinned learner on store ${storeId}` };
  }
  const learners = learnersOf(region);
  // A learner that has failed to catch up gets a second operation. It is removed only after two failures, and only an
  // operation can record one, so it would otherwise stay behind forever.
  const stuck = learners.find(
    ({ peerId, storeId }) => context.addFailures(region.regionId, storeId) > 0 && !hasCaughtUp(region, peerId),
  );
  if (stuck !== undefined) return { ...stuck, why: `waits once more for learner ${stuck.peerId} to catch up` };
  if (surplusLearners(region, view) >= 0) return undefined;
  const placement = chooseStore(region, [], context, "learner");
  if (placement.kind === "none") return undefined;
  const why = `has ${learners.length} of ${wantedLearners(region, view)} learners: adding one on ${placement.rationale}`;
  return { storeId: placement.store.storeId, peerId: 0, why };
}
