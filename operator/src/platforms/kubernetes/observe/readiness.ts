/** Distinguishes the readiness of Rhea's container from that of its pod. */
import { rheaContainerName, rheaContainerStatus, type Pod } from "../../../kube/index.js";
import { isReady } from "../../conditions.js";

/**
 * Whether Rhea passes its readiness probe. A lost node leaves container statuses stale and only clears the pod's
 * condition, so the container's status counts only if something else explains that condition. Readiness also counts as
 * evidence that a member has served (records.ts), so it must not be true for one that merely runs.
 */
export function isRheaReady(pod: Pod | undefined): boolean {
  return isReady(pod?.status) || (rheaContainerStatus(pod)?.ready === true && unreadyOthers(pod).length > 0);
}

/** Names the sidecars and readiness gates that keep a pod from being ready. */
export function unreadyOthers(pod: Pod | undefined): readonly string[] {
  if (isReady(pod?.status)) return [];
  const { initContainerStatuses = [], containerStatuses = [], conditions = [] } = pod?.status ?? {};
  const containers = [...initContainerStatuses, ...containerStatuses]
    .filter(({ name, ready }) => !ready && name !== rheaContainerName(pod))
    .map(({ name }) => `container ${name}`);
  const gates = (pod?.spec?.readinessGates ?? [])
    .filter(({ conditionType }) => !conditions.some(({ type, status }) => type === conditionType && status === "True"))
    .map(({ conditionType }) => `readiness gate ${conditionType}`);
  return [...containers, ...gates];
}
