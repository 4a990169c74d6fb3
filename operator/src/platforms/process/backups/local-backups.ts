/**
 * Applies `spec.backup`, `spec.restoreFrom`, `spec.standby` and the RheaBackup documents of a cluster file.
 *
 * The reconcile loop calls `accept` and `sync`, never concurrently. The restore runs only while PD marks the new
 * cluster as closed to clients (`gate`), and backups start only once it is open, so a half-restored cluster is never
 * archived. A RheaBackup's result, even a failure, is saved in the state file, and that name never runs again. One that
 * is interrupted before that runs again at the next start.
 */
import type { ClusterBackupStatus, ClusterManifests, StandbyStatus } from "../../../api/index.js";
import {
  agentJob,
  backupHealth,
  clusterRestoreJob,
  followsBackups,
  gateOf,
  onDemandJob,
  onDemandStatus,
  parseAgentReport,
  restoredCondition,
  standbyHealth,
  withBackupConditions,
  type BackupCondition,
  type Gate,
  type JobState,
} from "../../../backup/index.js";
import { defined } from "../../../defined.js";
import { readAgentStatus } from "../../../env-node/agent-status.js";
import type { PdView, Plan } from "../../../plan/index.js";
import { isReady } from "../../conditions.js";
import type { Platform } from "../platform.js";
import type { LocalJobs } from "./local-jobs.js";

const AGENT = "backup";
const RESTORE = "restore";

export class LocalBackups {
  /** What is failing, one line each. */
  problems: readonly string[] = [];
  readonly #platform: Platform;
  readonly #jobs: LocalJobs;
  readonly #onEvent: (line: string) => void;
  /** The names of the RheaBackup documents. */
  #names: readonly string[] = [];
  #conditions: readonly BackupCondition[] = [];
  #status: ClusterBackupStatus | undefined;
  #standby: StandbyStatus | undefined;

  constructor(platform: Platform, jobs: LocalJobs, onEvent: (line: string) => void) {
    this.#platform = platform;
    this.#jobs = jobs;
    this.#onEvent = onEvent;
  }

  /** Whether a RheaBackup is running. It withholds Ready, so the agent, which never ends, must not count. */
  get isBusy(): boolean {
    return this.#names.some((name) => this.#jobs.state(`backup.${name}`).kind === "running");
  }

  /** Applies a newly read cluster file. */
  async accept({ backups = [], secrets }: ClusterManifests): Promise<void> {
    const names = backups.map(({ metadata }) => metadata?.name ?? "");
    for (const name of this.#names) if (!names.includes(name)) await this.#jobs.stop(`backup.${name}`);
    this.#names = names;
    this.#jobs.secrets = secrets ?? new Map();
  }

  /** Whether the cluster is not the primary, so that its keyspaces and data cannot be changed. */
  get isStandby(): boolean {
    return gateOf(this.#platform.state.accepted.spec, this.#conditions) === "standby";
  }

  /** Restored, BackupHealthy and Primary, as of the last sync. */
  get conditions(): readonly BackupCondition[] {
    return this.#conditions;
  }

  /** Starts and stops the jobs, and returns the plan with their status. */
  async sync(plan: Plan, view: PdView | undefined): Promise<Plan> {
    const { spec, metadata } = this.#platform.state.accepted;
    this.#jobs.clusterName = metadata?.name;
    const gate = gateOf(spec, this.#conditions, view);
    const isSuspended = spec.suspend === true;
    if (isSuspended && plan.mode === "Reconcile") await this.#jobs.stopAll();
    const canStart =
      !isSuspended &&
      plan.mode === "Reconcile" &&
      plan.status.conditions.some(({ type, status }) => type === "Available" && status === "True");
    const restored = restoredCondition(
      spec,
      gate,
      await this.#syncRestore(gate, view, canStart && isReady(plan.status)),
      this.#conditions,
      view,
    );
    const needsAgent = followsBackups(gate) || (gate === "open" && spec.backup !== undefined);
    if (plan.mode === "Reconcile" && !needsAgent) await this.#jobs.stop(AGENT);
    const canBackUp = canStart && gate === "open";
    const agent =
      spec.backup !== undefined && canStart && needsAgent
        ? await this.#jobs.ensure(AGENT, agentJob(spec.backup, spec.standby))
        : this.#jobs.state(AGENT);
    const address = agent.kind === "running" ? this.#jobs.statusAddress(AGENT) : undefined;
    // The condition reports an agent that does not answer.
    const report =
      address === undefined ? undefined : await readAgentStatus(address).then(parseAgentReport, () => undefined);
    const health =
      spec.backup &&
      backupHealth({
        location: spec.backup.destination,
        gate,
        isSuspended,
        agent,
        report,
        before: this.#status,
        wallMs: Date.now(),
      });
    this.#status = health?.status;
    const standby = standbyHealth({ spec, gate, agent, report, before: this.#standby, wallMs: Date.now() });
    this.#standby = standby?.status;
    this.#setConditions([restored, health?.condition, standby?.condition].filter((each) => each !== undefined));
    const problems = health?.condition.status === "False" ? [`backup: ${health.condition.message}`] : [];
    for (const name of canBackUp ? this.#names : []) {
      const error = await this.#syncOnDemand(name);
      if (error !== undefined) problems.push(`RheaBackup ${name}: ${error}`);
    }
    this.problems = problems;
    return withBackupConditions(
      { ...plan, status: { ...plan.status, ...defined({ backup: this.#status, standby: this.#standby }) } },
      this.#conditions,
    );
  }

  #setConditions(conditions: readonly BackupCondition[]): void {
    for (const { type, status, reason, message } of conditions)
      if (status !== "Unknown" && !this.#conditions.some((old) => old.type === type && old.message === message))
        this.#onEvent(`${reason}: ${message}`);
    this.#conditions = conditions;
  }

  async #syncRestore(gate: Gate, view: PdView | undefined, canStart: boolean): Promise<JobState> {
    const job = clusterRestoreJob(this.#platform.state.accepted.spec, view);
    if (job === undefined) await this.#jobs.stop(RESTORE);
    return job !== undefined && gate === "closed" && canStart && view !== undefined
      ? this.#jobs.ensure(RESTORE, job)
      : this.#jobs.state(RESTORE);
  }

  /** Returns the backup's error, if any. */
  async #syncOnDemand(name: string): Promise<string | undefined> {
    const { accepted, backups = [] } = this.#platform.state;
    const ended = backups.find((each) => each.name === name);
    if (ended !== undefined) return ended.error;
    if (accepted.spec.backup === undefined) return "the cluster has no spec.backup";
    const status = onDemandStatus(await this.#jobs.ensure(`backup.${name}`, onDemandJob(accepted.spec.backup)));
    if (status.phase === "Completed" || status.phase === "Failed") {
      await this.#platform.update({ backups: [...backups, { name, ...status }] });
      await this.#jobs.stop(`backup.${name}`);
      this.#onEvent(`RheaBackup ${name}: ${status.phase}: ${status.id ?? status.error ?? ""}`);
    }
    return status.error;
  }
}
