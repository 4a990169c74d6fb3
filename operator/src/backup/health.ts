/**
 * Derives a cluster's `status.backup` and its BackupHealthy condition from the report of the backup agent, the `rheactl
 * backup run` process that archives continuously. Pure.
 */
import type { BackupLocation, ClusterBackupStatus } from "../api/index.js";
import type { AgentReport } from "./agent-report.js";
import { nameFields } from "./field-names.js";
import type { JobState } from "./job-state.js";
import { followsBackups, type BackupCondition, type Gate } from "./restore-gate.js";

/**
 * An idle cluster gets a restore point once a minute. The chart's alerts use the same limits. On Kubernetes the report
 * for the status may itself be a minute old (sync-backup.ts), which this must allow for.
 */
export const MAX_POINT_AGE_MS = 5 * 60_000;
const MAX_VERIFICATION_AGE_MS = 24 * 3_600_000;

/** Whether the writes before a suspension have reached the destination. */
export type LastPoint = "pending" | "archived" | "missing";

interface BackupHealthInput {
  readonly location: BackupLocation;
  readonly gate: Gate;
  readonly isSuspended: boolean;
  /** Undefined if the agent cannot tell. */
  readonly lastPoint?: LastPoint | undefined;
  readonly agent: JobState;
  /** Undefined while the agent does not answer. */
  readonly report: AgentReport | undefined;
  readonly before: ClusterBackupStatus | undefined;
  readonly wallMs: number;
}

/**
 * While the agent does not answer, the times of the previous status (`before`) are kept, since its backups can still be
 * restored. They are dropped if the destination has changed, or the cluster has become a standby.
 */
export function backupHealth(input: BackupHealthInput): { status: ClusterBackupStatus; condition: BackupCondition } {
  const { s3, directory } = input.location;
  const destination = (s3 === undefined ? [directory?.path, directory?.claimName] : [s3.url, s3.endpoint])
    .filter(Boolean)
    .join(" on ");
  const {
    error: _error,
    warning: _warning,
    completedRounds: _rounds,
    standby: _standby,
    ...times
  } = input.report ?? {};
  const kept = input.before?.destination === destination ? input.before : {};
  const status = followsBackups(input.gate) ? { destination } : { ...kept, destination, ...times };
  const [conditionStatus, reason, message] = classifyHealth(input, status);
  return {
    status,
    condition: { type: "BackupHealthy", status: conditionStatus, reason, message: nameFields(message, "backup") },
  };
}

/**
 * The first match wins. A suspension or a restore explains why no agent runs, so they precede the agent's failures.
 * Staleness precedes Starting, so that an agent that stops answering ends up False and not Unknown. last-point.ts reads
 * the reasons LastPointMissing and Suspended back from the status, so they must not be renamed.
 */
function classifyHealth(
  { gate, isSuspended, lastPoint, agent, report, wallMs }: BackupHealthInput,
  { latestRestorableTime: latest, lastVerifiedTime: verified }: ClusterBackupStatus,
): [status: BackupCondition["status"], reason: string, message: string] {
  if (lastPoint === "pending") return ["Unknown", "Suspending", "the stores stop once the last writes are archived"];
  if (lastPoint === "missing")
    return [
      "False",
      "LastPointMissing",
      "the cluster is suspended, but its last writes may not be archived: keep its volumes, or set suspend to false until the backup is healthy",
    ];
  if (isSuspended) return ["Unknown", "Suspended", "the cluster is suspended"];
  if (followsBackups(gate)) return ["Unknown", "Standby", "only the primary takes backups"];
  if (gate !== "open") return ["Unknown", "WaitingForRestore", "backups start after the restore"];
  if ("why" in agent) return ["False", "AgentFailed", agent.why];
  if (report?.error !== undefined) return ["False", "BackupFailed", report.error];
  if (report === undefined && agent.kind === "running" && agent.lastFailure !== undefined)
    return ["False", "AgentFailed", agent.lastFailure];
  if (latest !== undefined && wallMs - Date.parse(latest) > MAX_POINT_AGE_MS)
    return ["False", "BackupStale", `the newest restore point is from ${latest}`];
  if (report === undefined) return ["Unknown", "Starting", "waiting for the backup agent to answer"];
  if (latest === undefined) return ["Unknown", "Starting", "waiting for the first base backup"];
  if (verified !== undefined && wallMs - Date.parse(verified) > MAX_VERIFICATION_AGE_MS)
    return ["False", "VerificationStale", `the last verification was at ${verified}`];
  const warning = report.warning === undefined ? "" : `; ${report.warning}`;
  return ["True", "Archiving", `changes are archived continuously${warning}`];
}
