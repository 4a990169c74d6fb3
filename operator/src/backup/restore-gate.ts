/**
 * Whether a cluster waits for its restore. PD records that when the cluster is bootstrapped, and the restore clears it, so neither an edited
 * spec nor a lost status can start a restore on a cluster that has served.
 */
import type { Condition, RheaClusterSpec } from "../api/index.js";
import type { PdView, Plan } from "../plan/index.js";
import { problemOf, type JobState } from "./job-state.js";

export type BackupCondition = Pick<Condition, "type" | "status" | "reason" | "message">;

/**
 * `closed`: a new cluster waits for its first data. `manual`: a user's `rheactl restore` has closed a cluster that was open, and the operator
 * must not interfere. `unknown`: the spec asks for a restore, and PD has not said yet whether one is due.
 */
export type Gate = "open" | "closed" | "manual" | "unknown";

/** Without a view, the last Restored condition decides. */
export function gateOf(
  spec: RheaClusterSpec,
  conditions: readonly BackupCondition[] = [],
  view?: Pick<PdView, "isBootstrapped" | "restoreGate">,
): Gate {
  if (view?.isBootstrapped === true) return view.restoreGate ?? "open";
  const { status, reason } = conditions.find(({ type }) => type === "Restored") ?? {};
  if (status === "False") return reason === "ManualRestore" ? "manual" : "closed";
  return status === "True" || spec.restoreFrom === undefined ? "open" : "unknown";
}

/** Undefined for an open cluster without `restoreFrom`. */
export function restoredCondition(
  spec: RheaClusterSpec,
  gate: Gate,
  job: JobState,
  conditions: readonly BackupCondition[] = [],
): BackupCondition | undefined {
  const condition = (status: Condition["status"], reason: string, message: string) => ({
    type: "Restored",
    status,
    reason,
    message,
  });
  if (gate === "unknown") return condition("Unknown", "Waiting", "waiting for the cluster to start");
  if (gate === "manual")
    return condition(
      "False",
      "ManualRestore",
      "the cluster refuses clients until rheactl restore has finished; if it was interrupted, run it again",
    );
  if (spec.restoreFrom === undefined)
    return gate === "open"
      ? undefined
      : condition(
          "False",
          "AwaitingRestore",
          "the cluster refuses clients until a restore has finished: run rheactl restore, or set spec.restoreFrom",
        );
  if (gate === "closed") {
    const why = problemOf(job);
    if (why !== undefined) return condition("False", "RestoreFailed", why);
    return condition("False", "Restoring", "the cluster refuses clients until the backup is restored");
  }
  if (job.kind === "succeeded" && job.result !== undefined)
    return condition("True", "Restored", `restored point ${job.result.id} of ${job.result.time}`);
  const before = conditions.find(({ type }) => type === "Restored");
  if (before?.status === "True") return condition("True", before.reason, before.message);
  if (before?.status === "False") return condition("True", "Restored", "the backup was restored");
  return condition("True", "AlreadyInitialized", "spec.restoreFrom has no effect, because the cluster already exists");
}

/** Adds the conditions. An unfinished restore withholds Ready; a failing backup does not, since the cluster serves. */
export function withBackupConditions(plan: Plan, added: readonly (BackupCondition | undefined)[]): Plan {
  const { conditions, observedGeneration } = plan.status;
  const restore = added.find((each) => each?.type === "Restored" && each.status === "False");
  const isHealthy = conditions.some(({ type, status }) => type === "Ready" && status === "True");
  const overrides: Record<string, Condition["status"]> = { Available: "False" };
  if (restore?.reason === "RestoreFailed")
    Object.assign(overrides, { Ready: "False", Stalled: "True", Reconciling: "False" });
  else if (isHealthy) Object.assign(overrides, { Ready: "False", Reconciling: "True" });
  const own = conditions.map((condition) => {
    const status = overrides[condition.type];
    return restore === undefined || status === undefined
      ? condition
      : { ...condition, status, reason: restore.reason, message: restore.message };
  });
  const others = added.flatMap((each) => (each === undefined ? [] : [{ ...each, observedGeneration }]));
  return { ...plan, status: { ...plan.status, conditions: [...own, ...others] } };
}
