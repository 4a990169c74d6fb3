/**
 * The part of a cluster's reconcile that concerns `spec.restoreFrom`, `spec.backup` and `spec.standby`.
 *
 * The restore gate, PD's mark that the cluster refuses clients, decides which pod may start. The restore starts only
 * while it is `closed`, so that it never overwrites a cluster that has served. The backup agent starts only while it is
 * `open` or `standby`, so that a half-restored cluster is never archived. While it is `unknown`, neither starts.
 */
import { RheaError, joinAddress } from "@rhea/common";
import type { BackupSpec, ClusterBackupStatus, StandbyStatus } from "../../../api/index.js";
import {
  STALLED_REASONS,
  agentJob,
  backupHealth,
  clusterRestoreJob,
  describeUndoneAgent,
  followsBackups,
  gateOf,
  isRoleSettled,
  parseAgentReport,
  restoredCondition,
  settingsOf,
  standbyHealth,
  type AgentReport,
  type BackupCondition,
  type Gate,
  type JobState,
} from "../../../backup/index.js";
import { RESOURCES, objectKey, type Pod } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import { AGENT_PORT, buildBackupNetworkPolicy } from "../../../specs/index.js";
import { isReady } from "../../conditions.js";
import { recordBackupEvent, recordRoleEvent } from "../status/events.js";
import type { ReconcilerState } from "../reconciler-state.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { isRheaReady } from "../observe/readiness.js";
import { attempt } from "../execute/writer.js";
import { beginAgentRollout, endAgentRollout } from "./agent-settings.js";
import { findJobPod, jobStateOf, ensureJobPod, agentPodName, restorePodName } from "./job-pod.js";
import { trackLastPoint } from "./last-point.js";

const POLL_MS = 5_000;
const SWITCHOVER_POLL_MS = 500;
/** The window moves every few seconds, and every status write wakes all who watch the cluster. */
const STATUS_EVERY_MS = 60_000;
const LAG_EVERY_MS = 30_000;

export interface BackupOutcome {
  readonly conditions: readonly (BackupCondition | undefined)[];
  readonly status?: ClusterBackupStatus;
  readonly standby?: StandbyStatus | undefined;
  /** Present if a change of `spec.backup` has failed. */
  readonly undone?: Blocked | undefined;
}

/** Reconciles the restore pod and the backup agent. In the Plan and Paused modes it only observes them. */
export async function syncBackup(context: ReconcileContext): Promise<BackupOutcome> {
  const { deps, objects, observed, times, writer } = context;
  const { identity, desired } = objects;
  const { spec, status: live } = objects.object;
  const gate = gateOf(spec, live?.conditions, observed.view);
  const restored = restoredCondition(spec, gate, await syncRestore(context, gate), live?.conditions, observed.view);
  if (restored !== undefined && STALLED_REASONS.includes(restored.reason)) recordBackupEvent(context, restored);
  const name = agentPodName(identity);
  const rollout = await beginAgentRollout(context, gate);
  const backup = spec.backup && settingsOf(rollout, spec.backup);
  const agent = await syncAgent(context, name, gate, backup);
  const policy = deps.caches.networkpolicies.store.get(objectKey(buildBackupNetworkPolicy(identity)));
  if (policy !== undefined && !desired.networkPolicy.isEnabled && context.plan.mode === "Reconcile")
    await attempt(name, () => writer.remove(RESOURCES.networkPolicies, policy));
  const polled = agent.kind === "running" ? await pollAgent(context, findJobPod(context, name)) : undefined;
  const reason = describeUndoneAgent(await endAgentRollout(context, rollout, { gate, agent, report: polled?.report }));
  const isArchiving = spec.backup !== undefined && !followsBackups(gate);
  const lastPoint = isArchiving ? trackLastPoint(context, agent, polled?.report) : undefined;
  // This pod has the spec's settings, so the agent that has replaced it is a former pod's. The next pod starts later.
  const mustStop = desired.suspend ? lastPoint !== "pending" : polled?.report?.isReplaced === true;
  if (mustStop && context.plan.mode === "Reconcile") await removePod(context, findJobPod(context, name));
  const { wallMs } = times;
  const current = { spec, gate, agent, report: polled?.report ?? polled?.published, before: live?.standby, wallMs };
  const standby = standbyHealth({ ...current, report: polled?.published, wallMs: polled?.publishedWallMs ?? wallMs });
  deps.metrics?.recordStandby(identity, desired.suspend ? undefined : standbyHealth(current));
  recordRoleEvent(context, standby);
  if (backup === undefined) {
    deps.metrics?.recordBackup(identity, undefined);
    return { conditions: [restored, standby?.condition], standby: standby?.status };
  }
  const input = {
    location: backup.destination,
    gate,
    isSuspended: desired.suspend,
    lastPoint: gate === "open" ? lastPoint : undefined,
    agent,
    before: live?.backup,
    wallMs,
  };
  deps.metrics?.recordBackup(
    identity,
    desired.suspend || gate === "closed" || !isArchiving
      ? undefined
      : backupHealth({ ...input, report: polled?.report }),
  );
  const { status, condition } = backupHealth({ ...input, report: polled?.published });
  recordBackupEvent(context, condition);
  const undone = reason === undefined ? undefined : ({ object: "backup", reason, cause: "undoneChange" } as const);
  return { conditions: [restored, condition, standby?.condition], status, standby: standby?.status, undone };
}

async function syncRestore(context: ReconcileContext, gate: Gate): Promise<JobState> {
  const { object, identity, desired } = context.objects;
  const name = restorePodName(identity);
  const pod = findJobPod(context, name);
  const state = jobStateOf(pod);
  const { view } = context.observed;
  if (context.plan.mode !== "Reconcile" || gate === "unknown") return state;
  const job = gate === "open" || gate === "closed" ? clusterRestoreJob(object.spec, view) : undefined;
  // A restore opens the gate shortly before it reports its result.
  if (job === undefined || desired.suspend || (gate === "open" && state.kind !== "running"))
    await removePod(context, pod);
  // Which job is due depends on PD's view.
  else if (gate === "closed" && view !== undefined && (pod !== undefined || canStartRestore(context)))
    return ensureJobPod(context, name, job);
  return state;
}

/** A restore waits for all stores, to spread its load. A mere check must not keep a partly scheduled cluster closed. */
function canStartRestore({ objects, plan }: ReconcileContext): boolean {
  const isAvailable = plan.status.conditions.some(({ type, status }) => type === "Available" && status === "True");
  return isReady(plan.status) || (objects.object.spec.restoreFrom === undefined && isAvailable);
}

async function syncAgent(context: ReconcileContext, name: string, gate: Gate, backup?: BackupSpec): Promise<JobState> {
  const { object, desired, pods } = context.objects;
  const { standby } = object.spec;
  const pod = findJobPod(context, name);
  if (context.plan.mode !== "Reconcile") return jobStateOf(pod);
  // Only the agent can finish a switchover, so behind its gate it outlives even spec.backup.
  const isWanted = followsBackups(gate) || (backup !== undefined && (gate === "open" || gate === "unknown"));
  const canStart =
    gate !== "unknown" && !desired.suspend && (pod !== undefined || [...pods.store.values()].some(isRheaReady));
  // A lost node never confirms the deletion. Two agents at once are safe.
  if (Date.parse(pod?.metadata?.deletionTimestamp ?? "") < context.times.wallMs) await removePod(context, pod, 0);
  else if (!isWanted) await removePod(context, pod);
  else if (backup !== undefined && canStart) return ensureJobPod(context, name, agentJob(backup, standby));
  return jobStateOf(pod);
}

async function removePod(
  { deps, writer }: ReconcileContext,
  pod: Pod | undefined,
  graceSeconds?: number,
): Promise<void> {
  if (pod === undefined) return;
  for (const { object, reason } of await attempt(objectKey(pod), () =>
    writer.remove(RESOURCES.pods, pod, graceSeconds),
  ))
    deps.logger.log("warn", "a backup pod could not be deleted", { pod: object, error: reason });
}

/**
 * Returns the agent's latest `report`, for the metrics, and the rate-limited `published` one, for the status. During a
 * suspension every call polls, because `trackLastPoint` needs a report from after its start.
 */
async function pollAgent(
  { deps, objects, reconcilerState, times: { nowMs, wallMs } }: ReconcileContext,
  pod: Pod | undefined,
): Promise<ReconcilerState["agent"]> {
  const [podUid, ip] = [pod?.metadata?.uid, pod?.status?.podIP];
  const last = reconcilerState.agent?.podUid === podUid ? reconcilerState.agent : undefined;
  const { suspend } = objects.desired;
  const pollMs = isRoleSettled(objects.object.status?.conditions) ? POLL_MS : SWITCHOVER_POLL_MS;
  if (ip === undefined || (!suspend && last !== undefined && nowMs - last.atMs < pollMs)) return last;
  const report = await deps.readAgentStatus?.(joinAddress(ip, AGENT_PORT)).then(parseAgentReport, (error: unknown) => {
    deps.logger.log("debug", "the backup agent is not responding", { ip, error: RheaError.from(error).message });
    return undefined;
  });
  const hasChanged =
    report !== undefined && (last?.published === undefined || outlineOf(report) !== outlineOf(last.published));
  const everyMs = ["Standby", "Drill"].includes(report?.standby?.status.role ?? "") ? LAG_EVERY_MS : STATUS_EVERY_MS;
  const isDue = suspend || last === undefined || hasChanged || nowMs - last.publishedAtMs >= everyMs;
  reconcilerState.agent = {
    ...(isDue ? { published: report, publishedAtMs: nowMs, publishedWallMs: wallMs } : last),
    podUid,
    report,
    atMs: nowMs,
  };
  return reconcilerState.agent;
}

/**
 * The part of a report whose change is published at once: which fields it has, such as an error or its first restorable
 * time, and everything about the role except a standby's position.
 */
function outlineOf(report: AgentReport): string {
  const { standby } = report;
  const status = { ...standby?.status, appliedPoint: undefined, appliedTime: undefined };
  return JSON.stringify([Object.keys(report), standby?.reason, standby?.message, status]);
}
