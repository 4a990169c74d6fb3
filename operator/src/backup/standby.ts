/**
 * Derives `status.standby` and the Primary condition from the backup agent's report. Pure.
 *
 * The operator decides nothing about roles: it passes `spec.standby` to the agent, which keeps the role in the
 * cluster's data. A lost status therefore cannot promote or demote a cluster.
 */
import type { RheaClusterSpec, StandbyStatus } from "../api/index.js";
import { defined } from "../defined.js";
import type { AgentReport } from "./agent-report.js";
import { nameFields } from "./field-names.js";
import { MAX_POINT_AGE_MS } from "./health.js";
import { problemOf, type JobState } from "./job-state.js";
import { followsBackups, type BackupCondition, type Gate } from "./restore-gate.js";

interface StandbyInput {
  readonly spec: RheaClusterSpec;
  readonly gate: Gate;
  readonly agent: JobState;
  /** Undefined while the agent does not answer. */
  readonly report: AgentReport | undefined;
  readonly before: StandbyStatus | undefined;
  readonly wallMs: number;
}

export interface StandbyHealth {
  readonly status: StandbyStatus;
  readonly condition: BackupCondition;
  /** The cluster does not have the role that its spec asks for. */
  readonly isSwitchPending: boolean;
}

/**
 * Undefined for a cluster that neither is nor has a standby. While the agent does not answer, the previous status is
 * kept, and its lag grows.
 */
export function standbyHealth(input: StandbyInput): StandbyHealth | undefined {
  if (!isInvolved(input)) return undefined;
  const { spec, gate, report, before, wallMs } = input;
  const reported = report?.standby?.status;
  // Rebuilding PD opens the gate of a standby, whose regions stay frozen.
  const isPrimary = gate === "open" && (reported?.role ?? "Primary") === "Primary";
  const isStillValid = (before?.role === "Primary") === isPrimary;
  const known = reported?.role === undefined && isStillValid ? before : reported;
  // A suspended cluster would otherwise get a new status with every reconcile.
  const lagMs =
    known?.appliedTime === undefined || spec.suspend === true
      ? undefined
      : Math.max(0, wallMs - Date.parse(known.appliedTime));
  const status: StandbyStatus = isPrimary
    ? { ...known, role: "Primary" }
    : defined({ ...known, lagSeconds: lagMs && Math.round(lagMs / 1000) });
  const isSwitchPending = isPrimary === (spec.standby?.enabled === true) || status.role === "Demoting";
  const [reason, message] = isPrimary && !isSwitchPending ? serving(report) : progress(input, lagMs);
  const warning = isPrimary || report?.warning === undefined ? "" : `; ${report.warning}`;
  const condition: BackupCondition = {
    type: "Primary",
    status: isPrimary ? "True" : "False",
    reason,
    message: nameFields(message + warning, "backup"),
  };
  return { status, condition, isSwitchPending };
}

function isInvolved({ spec, gate, report, before }: StandbyInput): boolean {
  if (gate !== "open" || spec.backup === undefined) return followsBackups(gate);
  if (report !== undefined) return (report.standby ?? spec.standby) !== undefined;
  return before !== undefined || spec.standby?.enabled === true;
}

/** The agent's failures do not change this reason, because a primary stays Ready without backups. */
function serving(report: AgentReport | undefined): [reason: string, message: string] {
  return ["Serving", report?.standby?.message ?? "the cluster is the primary"];
}

function progress({ spec, gate, agent, report }: StandbyInput, lagMs = 0): [reason: string, message: string] {
  if (spec.suspend === true) return ["Suspended", "the cluster is suspended"];
  if (spec.backup === undefined)
    return [
      "BackupRequired",
      "the cluster is or has a standby: put spec.backup back, which it needs to follow, to be promoted, and to open after a start. If it is the primary and its standby is gone, run rheactl standby --force-open",
    ];
  const problem = report === undefined ? problemOf(agent, "backup") : undefined;
  if (problem !== undefined) return ["AgentFailed", problem];
  if (report?.standby === undefined) return ["Starting", "waiting for the backup agent to answer"];
  const { reason, message, status } = report.standby;
  // These reasons leave the cluster Ready, so they must not come from an agent that lags behind the spec or PD.
  const { enabled = false, drill = false } = spec.standby ?? {};
  if (
    reason === "Serving" ||
    (reason === "Following" && (!enabled || drill)) ||
    (reason === "Drill" && !(drill && gate === "drill"))
  )
    return ["Starting", "waiting for the backup agent to take up the change of role"];
  if (reason === "Following" && lagMs > MAX_POINT_AGE_MS)
    return ["Lagging", `the applied point is from ${status.appliedTime ?? ""}: check the primary and its backups`];
  return [reason, message];
}
