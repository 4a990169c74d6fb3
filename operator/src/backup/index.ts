/**
 * backup: the decisions about backups and restores that Kubernetes and local clusters share. Pure: a spec and
 * observations go in, and `rheactl` commands and conditions come out. The platforms run the commands; the operator
 * itself never opens a backup.
 */
export { backupHealth, parseAgentReport, type AgentReport, type LastPoint } from "./health.js";
export {
  describeFailure,
  describeRestore,
  lacksBootstrap,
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
  type Job,
} from "./jobs.js";
export { gateOf, restoredCondition, withBackupConditions, type BackupCondition, type Gate } from "./restore-gate.js";
