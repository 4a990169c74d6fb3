/**
 * Adds a voter to an under-replicated region. The operation kind is "make-up", like TiKV's make-up-replica. Down voters
 * still count: the down-store checker or the operator replaces them.
 */
import { describeRegion, isolationRefusal, learnersOf, surplusLearners, votersOf } from "../../cluster/index.js";
import { PRIORITY } from "../../operations/index.js";
import type { Checker } from "../context.js";
import { addVoterSteps, isStuckLearner, removePeerStep, usableLearner } from "../move-steps.js";
import { chooseStore } from "../placement.js";

export const missingVoterChecker: Checker = (region, context) => {
  const wanted = context.view.settings.replicas;
  const voters = votersOf(region).length;
  if (voters >= wanted) return undefined;
  const head = { kind: "make-up", priority: PRIORITY.urgent } as const;
  const missing = `${describeRegion(region)} has ${voters} of ${wanted} voters`;
  const learner = usableLearner(region, context);
  if (learner !== undefined) {
    const reason = `${missing}: learner ${learner.peerId} on store ${learner.storeId} is promoted`;
    return { ...head, steps: addVoterSteps(learner.storeId, learner.peerId), reason };
  }
  const stuck = region.peers.find((peer) => isStuckLearner(region, peer, context));
  if (stuck !== undefined) {
    const reason = `${missing}: learner ${stuck.peerId} on store ${stuck.storeId} is removed after repeated failed promotions`;
    return { ...head, steps: [removePeerStep(stuck)], reason };
  }
  // A learner that awaits promotion may reconnect soon; a read replica is not waited for.
  const mayVote = learnersOf(region).filter(
    ({ storeId }) => isolationRefusal(region, storeId, [], context.view) === undefined,
  );
  const pendingPromotions = Math.min(mayVote.length, Math.max(0, surplusLearners(region, context.view)));
  if (voters + pendingPromotions >= wanted) return undefined;
  const placement = chooseStore(region, [], context);
  if (placement.kind === "none") return undefined;
  return {
    ...head,
    steps: addVoterSteps(placement.store.storeId),
    reason: `${missing}: adding one on ${placement.rationale}`,
  };
};
