/**
 * Derives an operation's progress and next step from its region's latest heartbeat. Called by the operation table.
 * Pure.
 */
import { describeRegion, isolationRefusal, peerById, type ClusterView, type RegionView } from "../cluster/index.js";
import { mergeBlocker, mergeStep } from "./merge-progress.js";
import type { OperationView } from "./operation.js";
import { hasCaughtUp, changedMembership, isStepDone, type Step } from "./step.js";
import { leaderCandidates, leaderRefusal, checkPromotionQuorum, checkRemovalQuorum } from "./safety.js";

/** Where the region's report puts an operation. */
export type Progress =
  | { readonly kind: "running"; readonly currentStep: number }
  | { readonly kind: "succeeded" }
  | { readonly kind: "overtaken"; readonly reason: string };

/** Counts the steps that the region shows as done, and notices when somebody else changed its membership. */
export function progressOf(operation: OperationView, region: RegionView): Progress {
  const { steps, confVer, version } = operation;
  let current = operation.currentStep;
  for (let step = steps[current]; step !== undefined && isStepDone(step, region, version); step = steps[current])
    current++;
  // Each membership change raises confVer by 1, so any rise beyond this operation's own changes is somebody else's. The
  // current step counts too, because a learner is a member before it has caught up.
  const own = steps.slice(0, current + 1).filter((step) => changedMembership(step, region)).length;
  if (current === steps.length) return { kind: "succeeded" };
  // A split or merge tolerates membership changes, because it uses the members at the time it is sent.
  if (steps[current]?.kind !== "split" && steps[current]?.kind !== "merge" && region.confVer - confVer > own) {
    const moved = `${describeRegion(region)} was at confVer ${confVer} and this operation made ${own} changes`;
    return { kind: "overtaken", reason: `the membership changed elsewhere: ${moved}` };
  }
  const step = steps[current];
  if (step?.kind === "promote" && peerById(region, step.peerId) === undefined) {
    return { kind: "overtaken", reason: `peer ${step.peerId} is no longer a member of ${describeRegion(region)}` };
  }
  return { kind: "running", currentStep: current };
}

/** What to send to the leader now: a step, or what is waited for. */
export type NextCommand =
  | { readonly kind: "send"; readonly step: Step }
  | { readonly kind: "wait"; readonly reason: string };

/**
 * Picks the command for the current step. Unsafe ones wait: a removal or promotion that is not proven against the live
 * voters, a transfer to a peer that cannot lead. Removing the leader's own peer is turned into a transfer first.
 * `region`: the one whose leader gets it.
 */
export function nextCommand(
  operation: OperationView,
  region: RegionView,
  view: ClusterView,
  nowMs: number,
): NextCommand {
  const step = operation.steps[operation.currentStep];
  if (step === undefined) return { kind: "wait", reason: "all steps are done" };
  if (region.mergingWith !== 0 && step.kind !== "merge" && step.kind !== "transferLeader")
    return { kind: "wait", reason: `the region is merging with region ${region.mergingWith}` };
  switch (step.kind) {
    case "merge": {
      const source = view.regions.get(step.source.regionId);
      if (source === undefined) return { kind: "wait", reason: `region ${step.source.regionId} is gone` };
      const reason =
        mergeBlocker(source, region.regionId, view, nowMs) ?? mergeBlocker(region, source.regionId, view, nowMs);
      return reason === undefined ? { kind: "send", step: mergeStep(source, region) } : { kind: "wait", reason };
    }
    case "addLearner":
      return peerById(region, step.peerId) === undefined
        ? { kind: "send", step }
        : { kind: "wait", reason: `peer ${step.peerId} on store ${step.storeId} is catching up` };
    case "promote": {
      if (!hasCaughtUp(region, step.peerId)) return { kind: "wait", reason: `peer ${step.peerId} has not caught up` };
      // Labels and settings may have changed while it caught up.
      const leaving = operation.steps.flatMap((other) => (other.kind === "removePeer" ? [other.peerId] : []));
      const violation = isolationRefusal(region, step.storeId, leaving, view);
      if (violation !== undefined) return { kind: "wait", reason: `store ${step.storeId} is ${violation}` };
      const quorum = checkPromotionQuorum(region, step.peerId, view, nowMs);
      return quorum.isSafe ? { kind: "send", step } : { kind: "wait", reason: quorum.reason };
    }
    case "transferLeader": {
      const peer = peerById(region, step.peerId);
      const refusal =
        peer === undefined ? `peer ${step.peerId} is not a member` : leaderRefusal(region, peer, view, nowMs);
      return refusal === undefined ? { kind: "send", step } : { kind: "wait", reason: refusal };
    }
    case "removePeer": {
      const quorum = checkRemovalQuorum(region, step.peerId, view, nowMs);
      if (!quorum.isSafe) return { kind: "wait", reason: quorum.reason };
      if (region.leaderPeerId !== step.peerId) return { kind: "send", step };
      const successor = leaderCandidates(region, view, nowMs)[0];
      if (successor === undefined)
        return { kind: "wait", reason: `peer ${step.peerId} leads and no other voter can take over` };
      return { kind: "send", step: { kind: "transferLeader", storeId: successor.storeId, peerId: successor.peerId } };
    }
    case "split":
      return { kind: "send", step };
  }
}
