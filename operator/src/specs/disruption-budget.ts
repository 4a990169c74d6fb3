import type { PodDisruptionBudget } from "../kube/index.js";
import { gatewayName, metadataOf, selectorOf, serviceName, type ClusterIdentity, type Component } from "./identity.js";

/**
 * Builds the budget of a component. Pods that are not ready may be evicted, so that they do not block a node's drain.
 *
 * @param minAvailable what the plan computed from the regions' safety
 * @param hasLastCopy protects unready pods too, because their data would be lost with the node
 */
export function buildDisruptionBudget(
  cluster: ClusterIdentity,
  component: Component,
  minAvailable: number,
  hasLastCopy = false,
): PodDisruptionBudget {
  return {
    apiVersion: "policy/v1",
    kind: "PodDisruptionBudget",
    metadata: metadataOf(cluster, serviceName(cluster, component), component),
    spec: {
      minAvailable,
      selector: { matchLabels: selectorOf(cluster, component) },
      unhealthyPodEvictionPolicy: hasLastCopy ? "IfHealthyBudget" : "AlwaysAllow",
    },
  };
}

/** Gateways hold no state, so even a single one must not block a node's drain. */
export function buildGatewayDisruptionBudget(cluster: ClusterIdentity): PodDisruptionBudget {
  return {
    apiVersion: "policy/v1",
    kind: "PodDisruptionBudget",
    metadata: metadataOf(cluster, gatewayName(cluster), "gateway"),
    spec: {
      maxUnavailable: 1,
      selector: { matchLabels: selectorOf(cluster, "gateway") },
      unhealthyPodEvictionPolicy: "AlwaysAllow",
    },
  };
}
