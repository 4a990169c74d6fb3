/**
 * Orders the steps of `spec.suspend`: the backup agent archives the last writes in a restore point, then the agent
 * stops, and then the stores do.
 *
 * The agent archives in rounds, and reports how many it has completed. The last point counts as archived after two
 * more, because only the second is sure to have begun after the suspension. The wait is kept in memory, so an operator
 * restart begins it again. A missed point is remembered in the BackupHealthy condition.
 */
import type { AgentReport, JobState, LastPoint } from "../../../backup/index.js";
import type { Plan } from "../../../plan/index.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { agentPodName, findJobPod, type JobContext } from "./job-pod.js";

/** A failing destination delays a suspension by at most this. */
const MAX_WAIT_MS = 60_000;

/** Keeps the members running while the agent's pod exists. */
export function stopAgentFirst(context: JobContext, plan: Plan): Plan {
  const { desired, identity } = context.objects;
  if (!desired.suspend || findJobPod(context, agentPodName(identity)) === undefined) return plan;
  return { ...plan, actions: plan.actions.filter(({ kind }) => kind !== "stopProcess") };
}

/**
 * Undefined unless a suspension is under way or has missed its last point. The agent also writes a point when it is
 * stopped, but its pod is then gone before it could report a failure.
 *
 * @param report must have been read after the suspension was seen
 */
export function trackLastPoint(
  context: ReconcileContext,
  agent: JobState,
  report: AgentReport | undefined,
): LastPoint | undefined {
  const { objects, reconcilerState, times, plan } = context;
  if (!objects.desired.suspend || plan.mode !== "Reconcile") reconcilerState.suspension = undefined;
  if (!objects.desired.suspend) return undefined;
  const reason = objects.object.status?.conditions?.find(({ type }) => type === "BackupHealthy")?.reason;
  if (reason === "LastPointMissing") return "missing";
  if (plan.mode !== "Reconcile" || objects.pods.store.size === 0) return undefined;
  const pod = findJobPod(context, agentPodName(objects.identity));
  const hasStopped = pod === undefined || pod.metadata?.deletionTimestamp !== undefined;
  if (hasStopped && reason === "Suspended") return undefined;

  const wait = (reconcilerState.suspension ??= { sinceMs: times.nowMs });
  if (wait.outcome !== undefined) return wait.outcome;
  const rounds = report?.completedRounds;
  if (rounds !== undefined) {
    // A restarted agent counts from 0, so the baseline is the lowest count seen.
    wait.rounds = Math.min(wait.rounds ?? rounds, rounds);
    if (rounds >= wait.rounds + 2) return (wait.outcome = "archived");
  }
  const isHopeless = hasStopped || "why" in agent || times.nowMs - wait.sinceMs >= MAX_WAIT_MS;
  return isHopeless ? (wait.outcome = "missing") : "pending";
}
