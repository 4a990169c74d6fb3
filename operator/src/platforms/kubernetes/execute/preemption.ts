/**
 * Deletes a gateway or backup agent pod when a ResourceQuota refuses the pod of a store or PD member that has data.
 * Kubernetes' own preemption does not apply to quotas.
 */
import { RESOURCES } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import { selectorOf } from "../../../specs/index.js";
import { agentPodName, findJobPod } from "../backups/job-pod.js";
import { fitsQuotaWithout } from "../observe/quota.js";
import { isRheaReady } from "../observe/readiness.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { isSubset } from "../subset.js";
import { attempt } from "./writer.js";

/** Time for a quota to release a deleted pod, before the first preemption and between two. */
const DELAY_MS = 10_000;

/**
 * Deletes one pod, if the member then fits: an unready gateway, else a ready one but never the last, else the agent. If
 * the gateway's ReplicaSet takes the quota again, this is repeated.
 *
 * @param failed this reconcile's failed actions
 */
export async function preemptForData(
  context: ReconcileContext,
  failed: readonly Blocked[],
): Promise<readonly Blocked[]> {
  const { deps, objects, observed, reconcilerState, times, writer } = context;
  const member = [...observed.pds, ...observed.stores].find(
    ({ name, initialised, refusal, nodeConflict }) =>
      initialised && refusal?.isQuota === true && !nodeConflict && failed.some(({ object }) => object === name),
  );
  if (member?.refusal === undefined) return [];
  const { why, sinceMs } = member.refusal;
  const selector = { namespace: objects.identity.namespace, labels: selectorOf(objects.identity, "gateway") };
  const gateways = [...deps.caches.pods.store.values()].filter(({ metadata }) => isSubset(selector, metadata));
  const agent = findJobPod(context, agentPodName(objects.identity));
  // A pod within its grace period still counts against the quota, and may be about to free enough. Wait for it.
  if ([...gateways, agent].some((pod) => Date.parse(pod?.metadata?.deletionTimestamp ?? "") > times.wallMs))
    reconcilerState.preemptedMs = times.nowMs;
  if (times.nowMs - Math.max(sinceMs, reconcilerState.preemptedMs) < DELAY_MS) return [];
  const victim = [...gateways.filter((pod) => !isRheaReady(pod)), ...gateways.filter(isRheaReady).slice(1), agent].find(
    (pod) => pod !== undefined && pod.metadata?.deletionTimestamp === undefined && fitsQuotaWithout(pod, why),
  );
  if (victim === undefined) return [];
  const pod = victim.metadata?.name ?? "";
  reconcilerState.preemptedMs = times.nowMs;
  deps.logger.log("warn", "deleting a pod to free quota", { cluster: objects.key, pod, member: member.name });
  return attempt(pod, () => writer.remove(RESOURCES.pods, victim));
}
