/** Derives a RheaCluster's status conditions from the plan and the cluster's health. */
import type { Condition } from "@rhea/resources";
import { describeStep, type Action, type Blocked } from "./action.js";

/** A condition without `lastTransitionTime`, which the platform adds. */
export type ConditionWithoutTime = Omit<Condition, "lastTransitionTime">;

/** The reason of Stalled while a rollout is undone. */
export const ROLLOUT_FAILED = "RolloutFailed";

export interface ConditionInput {
  readonly generation: number;
  readonly mode: "Reconcile" | "Plan" | "Paused";
  readonly isSuspended: boolean;
  /** The cluster is being deleted, but other clusters still use its PD. */
  readonly isDeleted: boolean;
  readonly hasView: boolean;
  readonly regions: { readonly total: number; readonly underReplicated: number; readonly noQuorum: number } | undefined;
  /** PD's metadata was rebuilt, and there may be regions that it does not know. */
  readonly isPartial: boolean;
  /** Whether a majority of PD's voters is healthy; undefined while PD is unreachable. */
  readonly isPdHealthy: boolean | undefined;
  /** The cluster matches the spec, and no action is planned. */
  readonly isConverged: boolean;
  /** Set while a region accepts only deletes: the cause and the remedy. */
  readonly diskFull?: string | undefined;
  readonly actions: readonly Action[];
  readonly blocked: readonly Blocked[];
  /** Stores, members and regions in one line. */
  readonly counts: string;
}

/**
 * Computes a RheaCluster's conditions. Ready, Reconciling and Stalled follow kstatus: Stalled means that the user must
 * intervene. Available: every region serves. QuorumHealthy: every region and PD have a quorum. Blocked: something waits
 * for the user or for a retry.
 */
export function makeConditions(input: ConditionInput): readonly ConditionWithoutTime[] {
  const { generation, mode, isSuspended, regions, actions, counts, diskFull } = input;
  const condition = (
    type: string,
    isTrue: boolean | undefined,
    reason: string,
    message: string,
  ): ConditionWithoutTime => ({
    type,
    status: isTrue === undefined ? "Unknown" : isTrue ? "True" : "False",
    reason,
    message,
    observedGeneration: generation,
  });
  const hasRolloutFailed = input.blocked.some(({ isRolloutFailure }) => isRolloutFailure === true);
  const isReady = input.isConverged && !hasRolloutFailed && !isSuspended && !input.isPartial && diskFull === undefined;
  const blocking = input.blocked.filter(({ isWaiting }) => isWaiting !== true);
  // Suspension is no failure, although whatever keeps a member from stopping is.
  const isSuspension = ({ object }: Blocked) => isSuspended && !input.isDeleted && object === "cluster";
  const stuck = blocking.filter((each) => each.nextTryMs === undefined && !isSuspension(each));
  // Leader evictions are renewed for as long as a node is cordoned or a rollout is stuck.
  const isStalled =
    hasRolloutFailed || (!isReady && actions.every(({ kind }) => kind === "evictLeaders") && stuck.length > 0);
  const isReconciling = !isReady && !isStalled && !isSuspended && mode === "Reconcile";
  // An incomplete list of regions can prove a condition false, but never true.
  const known = (isTrue: boolean | undefined) => (isTrue === true && input.isPartial ? undefined : isTrue);
  const isAvailable = known(regions && regions.total > 0 && regions.noQuorum === 0);
  const hasQuorum = known(regions && input.isPdHealthy !== false && regions.noQuorum === 0);
  const waits = input.blocked.filter(({ isWaiting }) => isWaiting === true);
  const progress = actions.length > 0 ? actions.map(describeStep).join("; ") : waits.map(describeBlocked).join("; ");
  return [
    condition(
      "Ready",
      isReady,
      hasRolloutFailed && input.hasView && diskFull === undefined ? ROLLOUT_FAILED : readyReason(input, isReady),
      diskFull === undefined ? counts : `${diskFull}; ${counts}`,
    ),
    condition(
      "Reconciling",
      isReconciling,
      actions.length > 0 ? "Acting" : isReady ? "Settled" : "Waiting",
      isReconciling ? progress : "",
    ),
    condition(
      "Stalled",
      isStalled,
      hasRolloutFailed ? ROLLOUT_FAILED : isStalled ? "Blocked" : "Moving",
      isStalled ? stuck.map(describeBlocked).join("; ") : "",
    ),
    condition("Available", isAvailable, availableReason(input, isAvailable), counts),
    condition("QuorumHealthy", hasQuorum, "Counted", counts),
    condition(
      "Blocked",
      blocking.length > 0,
      blocking.length === 0 ? "Nothing" : "Held",
      blocking.map(describeBlocked).join("; "),
    ),
  ];
}

function availableReason({ hasView }: ConditionInput, isAvailable: boolean | undefined): string {
  if (!hasView) return "NoPlacementDriver";
  return isAvailable === true ? "AllRegionsServe" : "SomeRegionsDoNot";
}

/** A local cluster recognizes the reason DiskFull (`isDiskFull`), and then still applies its keyspaces and data. */
function readyReason({ isSuspended, isDeleted, hasView, mode, diskFull }: ConditionInput, isReady: boolean): string {
  if (isReady) return "Ready";
  if (isDeleted) return "DeletedWithGuests";
  if (isSuspended) return "Suspended";
  if (!hasView) return "NoPlacementDriver";
  if (diskFull !== undefined) return "DiskFull";
  return mode === "Paused" ? "Paused" : "NotSettled";
}

/** Formats a blocked entry as one line. */
export function describeBlocked({ object, reason }: Blocked): string {
  return `${object}: ${reason}`;
}
