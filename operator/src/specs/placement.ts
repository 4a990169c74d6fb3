/** The scheduling constraints of a pod, before the user's podTemplate is merged over them. */
import type { PodDemand } from "../api/index.js";
import type { Pod } from "../kube/index.js";
import { selectorOf, type ClusterIdentity, type Component } from "./identity.js";

type PodSpec = NonNullable<Pod["spec"]>;

/** Spreading is a wish. A lost node does not evict: whether it comes back in time, and what then, is the plan's question. */
export function placement(cluster: ClusterIdentity, component: Component, demand: PodDemand): Partial<PodSpec> {
  const endured = (key: string) => ({ key, operator: "Exists", effect: "NoExecute" });
  return {
    ...(Object.keys(demand.nodeSelector).length === 0 ? {} : { nodeSelector: { ...demand.nodeSelector } }),
    tolerations: [
      ...demand.tolerations,
      endured("node.kubernetes.io/not-ready"),
      endured("node.kubernetes.io/unreachable"),
    ],
    ...(demand.topologyKeys.length === 0
      ? {}
      : {
          topologySpreadConstraints: demand.topologyKeys.map((topologyKey) => ({
            maxSkew: 1,
            topologyKey,
            whenUnsatisfiable: "ScheduleAnyway",
            labelSelector: { matchLabels: selectorOf(cluster, component) },
          })),
        }),
  };
}
