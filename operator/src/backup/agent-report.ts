/**
 * Parses the backup agent's `/status`. Only what the CRD accepts is kept: the agent may be of another version, and one
 * rejected field would block the whole status.
 */
import type { ClusterBackupStatus, StandbyStatus } from "../api/index.js";
import { defined } from "../defined.js";

const MAX_TEXT_LENGTH = 600;
const TIMES = ["earliestRestorableTime", "latestRestorableTime", "lastBaseTime", "lastVerifiedTime"] as const;
const ROLES = ["Primary", "Demoting", "Standby", "Promoting", "Fenced", "Drill"] as const;

export type AgentReport = Omit<ClusterBackupStatus, "destination"> & {
  readonly error?: string;
  readonly warning?: string;
  readonly completedRounds?: number;
  /** It has given way to an agent that started later with other settings. */
  readonly isReplaced?: true;
  readonly standby?: { readonly status: StandbyStatus; readonly reason: string; readonly message: string };
};

export function parseAgentReport(body: unknown): AgentReport {
  const fields = fieldsOf(body);
  return defined({
    ...Object.fromEntries(TIMES.map((key) => [key, timeOf(fields[key])])),
    completedRounds: integerOf(fields["completedRounds"]),
    error: textOf(fields["error"]),
    warning: textOf(fields["warning"]),
    isReplaced: fieldsOf(fields["standby"])["isAgentReplaced"] === true ? (true as const) : undefined,
    standby: parseStandby(fields["standby"]),
  });
}

function parseStandby(body: unknown): AgentReport["standby"] {
  const fields = fieldsOf(body);
  const reason = textOf(fields["reason"]);
  if (reason === undefined) return undefined;
  const status = defined({
    role: ROLES.find((role) => role === fields["role"]),
    epoch: integerOf(fields["epoch"]),
    primaryClusterId: integerOf(fields["primaryClusterId"]),
    appliedPoint: textOf(fields["appliedPoint"]),
    appliedTime: timeOf(fields["appliedTime"]),
    promotedFromPoint: textOf(fields["promotedFromPoint"]),
    divergedPoint: textOf(fields["divergedPoint"]),
  });
  return { status, reason, message: textOf(fields["message"]) ?? "" };
}

const fieldsOf = (value: unknown) => (value ?? {}) as Readonly<Record<string, unknown>>;
const textOf = (value: unknown) => (typeof value === "string" ? value.slice(0, MAX_TEXT_LENGTH) : undefined);
const integerOf = (value: unknown) => (Number.isSafeInteger(value) ? (value as number) : undefined);

function timeOf(value: unknown): string | undefined {
  const isTime =
    typeof value === "string" && /^\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(value) && !Number.isNaN(Date.parse(value));
  return isTime ? new Date(value).toISOString() : undefined;
}
