import { routeSettings, storeSettings } from "../api/index.js";
import type { Pod } from "../kube/index.js";
import { PORTS, serviceAddress } from "./identity.js";
import { LOG_DIRECTORY, PROCEDURES_DIRECTORY, buildPod, type PodInput } from "./pod.js";

/**
 * Builds the pod of a store. `hasLogVolume` defaults to what the spec says. For an existing store, pass the layout that
 * it was created with, or it would not find its raft log.
 */
export function buildStorePod(input: PodInput & { readonly hasLogVolume?: boolean }): Pod {
  const { cluster, desired, hasLogVolume = desired.logStorage !== undefined } = input;
  const { configMap, paths = [] } = desired.procedures;
  const settings = {
    clusterName: cluster.name,
    pd: serviceAddress(cluster, "pd"),
    logDir: hasLogVolume ? LOG_DIRECTORY : undefined,
    // The kubelet expands the variable, since the node is not known until the pod is scheduled.
    labels: "host=$(NODE_NAME)",
    ...storeSettings(desired),
    "etcd.address": desired.etcd === undefined ? undefined : `0.0.0.0:${PORTS.etcd}`,
    ...routeSettings(desired.etcd),
    procedures: configMap === undefined ? paths : [...paths, PROCEDURES_DIRECTORY],
  };
  return buildPod({ ...input, component: "store", hasLogVolume, procedures: configMap, settings });
}
