/**
 * Recognizes pods that a backup tool such as Velero has restored. Their arguments are the original cluster's, and an
 * init container may still be waiting for their volumes to be filled.
 */
import { rheaContainer, type Pod } from "../../../kube/index.js";
import type { ClusterIdentity } from "../../../specs/index.js";

/** Velero's file system restore fills a pod's volumes while this init container runs. It was renamed in Velero 1.10. */
const RESTORE_HELPERS = ["restore-wait", "restic-wait"];

/** Describes how a member's arguments differ from the cluster's ID and namespace; undefined if they do not. */
export function describeWrongIdentity(pod: Pod | undefined, cluster: ClusterIdentity): string | undefined {
  const flag = (prefix: string) =>
    rheaContainer(pod)
      ?.args?.find((arg) => arg.startsWith(prefix))
      ?.slice(prefix.length);
  const id = flag("--cluster-id=");
  if (id !== undefined && id !== String(cluster.clusterId)) return `cluster ID ${id} -> ${cluster.clusterId}`;
  const [_pod, _service, namespace = cluster.namespace] = flag("--advertise-address=")?.split(".") ?? [];
  return namespace === cluster.namespace ? undefined : `namespace ${namespace} -> ${cluster.namespace}`;
}

/** Lists the init containers that have yet to finish. Native sidecars never do, and an ended pod runs no more. */
export function unfinishedInitContainers({ spec, status }: Pod): readonly string[] {
  if (status?.phase === "Failed" || status?.phase === "Succeeded") return [];
  const finished = (status?.initContainerStatuses ?? []).filter(({ state }) => state?.terminated?.exitCode === 0);
  return (spec?.initContainers ?? [])
    .filter(({ name, restartPolicy }) => restartPolicy !== "Always" && !finished.some((each) => each.name === name))
    .map(({ name }) => name);
}

/** Whether deleting the pod would leave its volumes partly restored. */
export function awaitsVolumeRestore(pod: Pod): boolean {
  return unfinishedInitContainers(pod).some((name) => RESTORE_HELPERS.includes(name));
}
