/**
 * Derives the Restored condition and the state of the restore gate, a mark in PD that makes a cluster refuse clients.
 * Pure.
 *
 * The operator starts a restore only while the gate is `closed`. PD sets that mark when the cluster is bootstrapped,
 * and the restore clears it, so neither an edited spec nor a lost status can start a restore on a cluster that has
 * served. The Restored condition is read back in the next reconcile, so its reasons are state and must not be renamed.
 */
import { DRILL_MARK, STARTED_EMPTY } from "@rhea/proto";
import type { Condition, RheaClusterSpec } from "../api/index.js";
import type { PdView, Plan } from "../plan/index.js";
import { causeOf, describeRestore, errorCodeOf, problemOf, type JobState } from "./job-state.js";
import { startsClosed } from "./jobs.js";

export type BackupCondition = Pick<Condition, "type" | "status" | "reason" | "message">;

/**
 * `closed`: a new cluster waits for its first data. `manual`: a user's `rheactl restore` has closed a cluster that was
 * open, and the operator must not interfere. `unknown`: the cluster may have started closed, and PD has not said yet.
 * `incomplete`: the gate opened before the restore finished, for example because it was aborted. `standby`: the
 * backup agent has closed it, or is about to take it over from a new cluster, and only the agent may open it.
 * `drill`: the agent has opened a standby for clients, and nothing may back it up.
 */
export type Gate = "open" | "closed" | "manual" | "unknown" | "incomplete" | "standby" | "drill";

/**
 * The fields of `restoreFrom` that select a fixed source. If one stays set, the next loss leaves the cluster closed.
 */
const PINNING_FIELDS = ["source", "sourceClusterId", "time", "id"] as const;
/** The stored message is cut at this text, so after a rewording the old advice would stay in it for good. */
const PINNING_ADVICE = "; so that a later restore takes this cluster's newest backup, remove ";
/** The reasons of a Restored or Primary condition that need a person. */
export const STALLED_REASONS = [
  "RestoreFailed",
  "RestoreIncomplete",
  "AwaitingRestore",
  "BackupsExist",
  "CheckFailed",
  "Failed",
  "AgentFailed",
  "Superseded",
  "BackupRequired",
];

/** Derives the gate's state from PD's view or, without a view, from the last Restored and Primary conditions. */
export function gateOf(
  spec: RheaClusterSpec,
  conditions: readonly BackupCondition[] = [],
  view?: Pick<PdView, "isBootstrapped" | "restoreGate" | "restoredFrom" | "recordsLost">,
): Gate {
  const { status, reason } = conditions.find(({ type }) => type === "Restored") ?? {};
  const wasPending = spec.restoreFrom !== undefined && status === "False" && reason !== "ManualRestore";
  const wantsStandby = spec.standby?.enabled === true;
  if (view?.restoreGate === "closed" && wantsStandby) return "standby";
  if (view?.restoreGate === undefined && view?.restoredFrom === DRILL_MARK) return "drill";
  if (view?.isBootstrapped === true)
    return view.restoreGate ?? (wasPending && view.restoredFrom === undefined ? "incomplete" : "open");
  const primary = conditions.find(({ type }) => type === "Primary");
  if (primary?.reason === "Drill") return "drill";
  if (primary !== undefined) return primary.status === "True" ? "open" : "standby";
  if (wantsStandby) return "unknown";
  if (reason === "RestoreIncomplete") return "incomplete";
  if (status === "False") return reason === "ManualRestore" ? "manual" : "closed";
  const isNew = status === "Unknown" || (view !== undefined && view.recordsLost === undefined);
  if (isNew && status !== "True" && startsClosed(spec)) return "unknown";
  return status === "True" || spec.restoreFrom === undefined ? "open" : "unknown";
}

/** Whether the backups are another cluster's, and only the agent can change that. */
export const followsBackups = (gate: Gate): boolean => gate === "standby" || gate === "drill";

/** Undefined for an open cluster without `restoreFrom`. */
export function restoredCondition(
  spec: RheaClusterSpec,
  gate: Gate,
  job: JobState,
  conditions: readonly BackupCondition[] = [],
  view?: Pick<PdView, "restoredFrom">,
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
      "the cluster opened before its restore finished, so data may be missing: run rheactl restore --whole-cluster --replace, or remove spec.restoreFrom to accept the data",
    );
  if (gate === "manual")
    return condition(
      "False",
      "ManualRestore",
      "the cluster refuses clients until rheactl restore has finished; if it was interrupted, run it again",
    );
  if (gate === "closed") return condition("False", ...whyClosed(spec, job));
  if (spec.restoreFrom === undefined) return undefined;
  const before = conditions.find(({ type }) => type === "Restored");
  if (followsBackups(gate))
    return before?.status === "True" ? condition("True", before.reason, before.message) : undefined;
  const [reason, message] = outcomeOf(job, before, view?.restoredFrom);
  return condition("True", reason, message + pinningAdvice(spec));
}

function whyClosed({ backup, restoreFrom }: RheaClusterSpec, job: JobState): [reason: string, message: string] {
  const problem = problemOf(job, "cluster");
  const closed = "the cluster refuses clients until";
  if (restoreFrom !== undefined) {
    if (problem !== undefined) {
      const pins = pinsOf(restoreFrom);
      const isPinned = pins !== "";
      if (isPinned && errorCodeOf(job) === "ALREADY_EXISTS")
        return ["BackupsExist", `${problem}; to restore the newest backup instead, remove ${pins}`];
      const mayStartEmpty = !isPinned && restoreFrom.ifExists !== true && causeOf(job).hasNoBackups === true;
      return ["RestoreFailed", mayStartEmpty ? `${problem}: to start empty, set restoreFrom.ifExists: true` : problem];
    }
    const wait = "its backup, if any, is restored; that begins two minutes after the former cluster's last point";
    return ["Restoring", `${closed} ${restoreFrom.ifExists === true ? wait : "the backup is restored"}`];
  }
  if (backup === undefined)
    return [
      "AwaitingRestore",
      `${closed} a restore has finished: set spec.restoreFrom, or open it as it is with rheactl restore --abort --yes (on Kubernetes, through kubectl rhea ctl)`,
    ];
  const checking = `${closed} backup.destination is checked for a former cluster's backups`;
  if (problem === undefined) return ["CheckingBackups", checking];
  return errorCodeOf(job) === "ALREADY_EXISTS" ? ["BackupsExist", problem] : ["CheckFailed", `${checking}: ${problem}`];
}

function outcomeOf(
  job: JobState,
  before: BackupCondition | undefined,
  restoredFrom: string | undefined,
): [reason: string, message: string] {
  const result = job.kind === "succeeded" ? job.result : undefined;
  if (result !== undefined && result.id !== STARTED_EMPTY) return ["Restored", describeRestore(result, "cluster")];
  if (before?.status === "False" && restoredFrom === STARTED_EMPTY)
    return ["StartedEmpty", "the cluster started empty, because backup.destination had nothing to restore"];
  // oxlint-disable-next-line rhea/no-message-matching -- a condition has no other field, and only its text depends on it
  if (before?.status === "True") return [before.reason, before.message.split(PINNING_ADVICE)[0] ?? ""];
  if (before?.status === "False" && before.reason !== "ManualRestore") return ["Restored", "the backup was restored"];
  return ["AlreadyInitialized", "spec.restoreFrom has no effect, because the cluster already exists"];
}

function pinsOf(restoreFrom: RheaClusterSpec["restoreFrom"]): string {
  const fields = PINNING_FIELDS.filter((field) => restoreFrom?.[field] !== undefined);
  return fields.map((field) => `restoreFrom.${field}`).join(", ");
}

function pinningAdvice({ backup, restoreFrom }: RheaClusterSpec): string {
  const pins = pinsOf(restoreFrom);
  return backup === undefined || pins === "" ? "" : PINNING_ADVICE + pins;
}

/** False while a cluster changes its role, or a standby does not keep up. */
export function isRoleSettled(conditions: readonly (BackupCondition | undefined)[] = []): boolean {
  const primary = conditions.find((each) => each?.type === "Primary");
  return primary === undefined || ["Serving", "Following", "Drill", "Suspended"].includes(primary.reason);
}

/**
 * Adds the conditions. An unfinished restore or change of role withholds Ready; a failing backup does not, since the
 * cluster serves. A standby that follows is Ready, but not Available.
 */
export function withBackupConditions(plan: Plan, added: readonly (BackupCondition | undefined)[]): Plan {
  const { conditions, observedGeneration } = plan.status;
  const restore = added.find((each) => each?.type === "Restored" && each.status === "False");
  const cause = restore ?? added.find((each) => each?.type === "Primary");
  const isHealthy = conditions.some(({ type, status }) => type === "Ready" && status === "True");
  const overrides: Record<string, Condition["status"]> =
    cause?.status === "False" && cause.reason !== "Drill" ? { Available: "False" } : {};
  // An agent also fails because its cluster is starting or has an outage, which the plan explains better.
  if (STALLED_REASONS.includes(cause?.reason ?? "") && (restore !== undefined || isHealthy))
    Object.assign(overrides, { Ready: "False", Stalled: "True", Reconciling: "False" });
  else if (isHealthy && (restore !== undefined || !isRoleSettled(added)))
    Object.assign(overrides, { Ready: "False", Reconciling: "True" });
  const own = conditions.map((condition) => {
    const status = overrides[condition.type];
    return cause === undefined || status === undefined
      ? condition
      : { ...condition, status, reason: cause.reason, message: cause.message };
  });
  const others = added.flatMap((each) => (each === undefined ? [] : [{ ...each, observedGeneration }]));
  return { ...plan, status: { ...plan.status, conditions: [...own, ...others] } };
}
