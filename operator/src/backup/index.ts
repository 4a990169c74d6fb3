/**
 * backup: the decisions about backups and restores that Kubernetes and local clusters share. Pure: a spec and
 * observations go in, and `rheactl` commands and conditions come out. The platforms run the commands; the operator
 * itself never opens a backup.
 */
export { parseAgentReport, type AgentReport } from "./agent-report.js";
export { beginAgentStep, describeUndoneAgent, endAgentStep, settingsOf, type AgentRollout } from "./agent-rollout.js";
export { backupHealth, type LastPoint } from "./health.js";
export {
  causeOf,
  describeFailure,
  describeRestore,
  errorCodeOf,
  onDemandStatus,
  parseResult,
  problemOf,
  type JobState,
} from "./job-state.js";
export {
  agentJob,
  argumentsOf,
  clusterRestoreJob,
  keyspaceRestoreJob,
  onDemandJob,
  secretProblem,
  startsClosed,
  startsFromBackups,
  type Job,
} from "./jobs.js";
export {
  STALLED_REASONS,
  followsBackups,
  gateOf,
  isRoleSettled,
  restoredCondition,
  withBackupConditions,
  type BackupCondition,
  type Gate,
} from "./restore-gate.js";
export { standbyHealth, type StandbyHealth } from "./standby.js";
