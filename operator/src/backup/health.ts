/**
 * Derives a cluster's `status.backup` and its BackupHealthy condition from the report of the backup agent, the `rheactl
 * backup run` process that archives continuously. Pure.
 */
import type { BackupLocation, ClusterBackupStatus } from "../api/index.js";
import { nameFields } from "./field-names.js";
import type { JobState } from "./job-state.js";
import type { BackupCondition, Gate } from "./restore-gate.js";

/**
 * An idle cluster gets a restore point once a minute. The chart's alerts use the same limits. On Kubernetes the report
 * for the status may itself be a minute old (sync-backup.ts), which this must allow for.
 */
const MAX_POINT_AGE_MS = 5 * 60_000;
const MAX_VERIFICATION_AGE_MS = 24 * 3_600_000;
const MAX_ERROR_LENGTH = 600;
const TIMES = ["earliestRestorableTime", "latestRestorableTime", "lastBaseTime", "lastVerifiedTime"] as const;

/** The agent's `/status`. */
export type AgentReport = Omit<ClusterBackupStatus, "destination"> & {
  readonly error?: string;
  readonly warning?: string;
  readonly completedRounds?: number;
};

/** Whether the writes before a suspension have reached the destination. */
export type LastPoint = "pending" | "archived" | "missing";

/**
 * Keeps only what the CRD accepts: the agent may be of another version, and one rejected field would block the whole
 * status.
 */
export function parseAgentReport(body: unknown): AgentReport {
  const fields = (body ?? {}) as Readonly<Record<string, unknown>>;
  const times = TIMES.flatMap((key) => {
    const value = fields[key];
    const isTime =
      typeof value === "string" && /^\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(value) && !Number.isNaN(Date.parse(value));
    return isTime ? [[key, new Date(value).toISOString()] as const] : [];
  });
  const { error, warning, completedRounds } = fields;
  return {
    ...Object.fromEntries(times),
    ...(typeof completedRounds === "number" ? { completedRounds } : {}),
    ...(typeof error === "string" ? { error: error.slice(0, MAX_ERROR_LENGTH) } : {}),
    ...(typeof warning === "string" ? { warning: warning.slice(0, MAX_ERROR_LENGTH) } : {}),
  };
}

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
 * restored. They are dropped if the destination has changed.
 */
export function backupHealth(input: BackupHealthInput): { status: ClusterBackupStatus; condition: BackupCondition } {
  const { s3, directory } = input.location;
  const destination = (s3 === undefined ? [directory?.path, directory?.claimName] : [s3.url, s3.endpoint])
    .filter(Boolean)
    .join(" on ");
  const { error: _error, warning: _warning, completedRounds: _rounds, ...times } = input.report ?? {};
  const status = { ...(input.before?.destination === destination ? input.before : {}), destination, ...times };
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
