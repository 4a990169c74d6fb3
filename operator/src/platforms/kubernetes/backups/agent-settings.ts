/** Keeps the state of a change to `spec.backup` in an annotation of the stores' Service, and reports a failed one. */
import { isDeepStrictEqual } from "node:util";
import { isMap } from "@rhea/resources";
import type { BackupSpec } from "../../../api/index.js";
import {
  beginAgentStep,
  endAgentStep,
  type AgentReport,
  type AgentRollout,
  type Gate,
  type JobState,
} from "../../../backup/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { ROLLOUT_FAILED, summarize, type Blocked, type Plan } from "../../../plan/index.js";
import { readAnnotation, serviceName } from "../../../specs/index.js";
import { attempt } from "../execute/writer.js";
import { findProblem } from "../observe/pending.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { agentPodName, findJobPod, inputsHashOf } from "./job-pod.js";

const ANNOTATION = "rheakv.io/backup-rollout";

function serviceOf({ deps, objects: { identity } }: ReconcileContext) {
  return deps.caches.services.store.get(`${identity.namespace}/${serviceName(identity, "store")}`);
}

/** A standby's agent, and one that is to demote its cluster, must use the spec's destination. */
export async function beginAgentRollout(context: ReconcileContext, gate: Gate): Promise<AgentRollout> {
  const { objects, times } = context;
  const { backup, standby } = objects.object.spec;
  const isPrimary = (gate === "open" || gate === "unknown") && standby?.enabled !== true;
  if (backup === undefined || !isPrimary || objects.desired.progressDeadlineMs === 0) return {};
  const stored = readAnnotation(serviceOf(context), ANNOTATION);
  if (stored["uid"] !== objects.identity.uid || !isMap(stored["good"]) || !isMap(stored["good"]["destination"]))
    return {};
  const before = stored as AgentRollout;
  const id = isDeepStrictEqual(before.good, backup) ? "" : await idOf(context, backup, before);
  return beginAgentStep(before, backup, id, times.wallMs);
}

/** A Secret that cannot be read just now is no new change. */
function idOf(context: ReconcileContext, backup: BackupSpec, { change }: AgentRollout): Promise<string> {
  return inputsHashOf(context, backup).catch(() => change?.id ?? "");
}

/** Judges the agent, and persists the result. A refused write is repeated by the next reconcile. */
export async function endAgentRollout(
  context: ReconcileContext,
  state: AgentRollout,
  { gate, agent, report }: { readonly gate: Gate; readonly agent: JobState; readonly report: AgentReport | undefined },
): Promise<AgentRollout> {
  const { objects, plan, times, writer } = context;
  const { desired, identity, object } = objects;
  const { backup: wanted, standby } = object.spec;
  const service = serviceOf(context);
  if (service === undefined || plan.mode !== "Reconcile" || desired.suspend || gate === "unknown") return state;
  // An agent also fails because its cluster does.
  const isAvailable = plan.status.conditions.some(({ type, status }) => type === "Available" && status === "True");
  const pod = findJobPod(context, agentPodName(identity));
  const isUnschedulable = pod !== undefined && findProblem(pod, [], [])?.cause === "unschedulable";
  const outcome = { agent, report, isUnschedulable, deadlineMs: desired.progressDeadlineMs, wallMs: times.wallMs };
  const isTracked = wanted !== undefined && gate === "open" && standby?.enabled !== true;
  const judged = isTracked && isAvailable ? endAgentStep(state, { ...outcome, wanted }) : undefined;
  const next = judged ?? { ...state, troubledSinceMs: undefined };
  const text = next.good === undefined ? undefined : JSON.stringify({ ...next, uid: identity.uid });
  if (text !== service.metadata?.annotations?.[ANNOTATION]) {
    const patch = { metadata: { annotations: { [ANNOTATION]: text ?? null } } };
    await attempt(agentPodName(identity), () => writer.patch(RESOURCES.services, service, patch));
  }
  return next;
}

/** Stalls a cluster that has no greater problem. The agent that has returned is healthy, so nothing else would tell. */
export function withUndoneAgent(plan: Plan, undone: Blocked | undefined): Plan {
  const { conditions } = plan.status;
  if (undone === undefined || conditions.some(({ type, status }) => type === "Stalled" && status === "True"))
    return plan;
  const failed = { reason: ROLLOUT_FAILED, message: summarize([undone]) };
  const changed = conditions.map((condition): typeof condition => {
    if (condition.type === "Stalled") return { ...condition, ...failed, status: "True" };
    if (condition.type === "Reconciling") return { ...condition, status: "False", reason: "Waiting", message: "" };
    const isReady = condition.type === "Ready" && condition.status === "True";
    return isReady ? { ...condition, ...failed, status: "False" } : condition;
  });
  return { ...plan, status: { ...plan.status, conditions: changed } };
}
