/**
 * Whether a cluster waits for its restore. PD records that when the cluster is bootstrapped, and the restore clears it, so neither an edited
 * spec nor a lost status can start a restore on a cluster that has served.
 */
import type { Condition, RheaClusterSpec } from "../api/index.js";
import type { PdView, Plan } from "../plan/index.js";
import { describeRestore, problemOf, type JobState } from "./job-state.js";

export type BackupCondition = Pick<Condition, "type" | "status" | "reason" | "message">;

/**
 * `closed`: a new cluster waits for its first data. `manual`: a user's `rheactl restore` has closed a cluster that was open, and the operator
 * must not interfere. `unknown`: the spec asks for a restore, and PD has not said yet whether one is due. `incomplete`: the gate opened before
 * the restore finished, for example because PD was rebuilt.
 */
export type Gate = "open" | "closed" | "manual" | "unknown" | "incomplete";

/** With any of these, a second restore would miss the backups taken since the first. */
const PINNING_FIELDS = ["source", "sourceClusterId", "time", "id"] as const;
const PINNING_ADVICE = "; so that a later restore takes this cluster's newest backup, remove ";

/** Without a view, the last Restored condition decides. */
export function gateOf(
  spec: RheaClusterSpec,
  conditions: readonly BackupCondition[] = [],
  view?: Pick<PdView, "isBootstrapped" | "restoreGate" | "restoredFrom">,
): Gate {
  const { status, reason } = conditions.find(({ type }) => type === "Restored") ?? {};
  const wasPending = spec.restoreFrom !== undefined && status === "False" && reason !== "ManualRestore";
  if (view?.isBootstrapped === true)
    return view.restoreGate ?? (wasPending && view.restoredFrom === undefined ? "incomplete" : "open");
  if (reason === "RestoreIncomplete") return "incomplete";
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
  if (gate === "incomplete")
    return condition(
      "False",
      "RestoreIncomplete",
      "the cluster opened before its restore finished, so data may be missing: run rheactl restore --replace, or remove spec.restoreFrom to accept the data",
    );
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
  const [reason, message] = outcomeOf(
    job,
    conditions.find(({ type }) => type === "Restored"),
  );
  return condition("True", reason, message + pinningAdvice(spec));
}

function outcomeOf(job: JobState, before: BackupCondition | undefined): [reason: string, message: string] {
  if (job.kind === "succeeded" && job.result !== undefined) return ["Restored", describeRestore(job.result)];
  if (before?.status === "True") return [before.reason, before.message.split(PINNING_ADVICE)[0] ?? ""];
  if (before?.status === "False" && before.reason !== "ManualRestore") return ["Restored", "the backup was restored"];
  return ["AlreadyInitialized", "spec.restoreFrom has no effect, because the cluster already exists"];
}

function pinningAdvice({ backup, restoreFrom }: RheaClusterSpec): string {
  const fields = PINNING_FIELDS.filter((field) => restoreFrom?.[field] !== undefined);
  if (backup === undefined || fields.length === 0) return "";
  return PINNING_ADVICE + fields.map((field) => `restoreFrom.${field}`).join(", ");
}

/** Adds the conditions. An unfinished restore withholds Ready; a failing backup does not, since the cluster serves. */
export function withBackupConditions(plan: Plan, added: readonly (BackupCondition | undefined)[]): Plan {
  const { conditions, observedGeneration } = plan.status;
  const restore = added.find((each) => each?.type === "Restored" && each.status === "False");
  const isHealthy = conditions.some(({ type, status }) => type === "Ready" && status === "True");
  const overrides: Record<string, Condition["status"]> = { Available: "False" };
  if (restore?.reason === "RestoreFailed" || restore?.reason === "RestoreIncomplete")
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
