import type { NetworkPolicy } from "../kube/index.js";
import { PORTS, metadataOf, selectorOf, type ClusterIdentity } from "./identity.js";

/** The second one is OpenShift's. Where the resolver runs differs from cluster to cluster. */
const DNS_PORTS = [53, 5353];

/**
 * Builds the policy of a cluster's pods. In: its own pods alone at raft's ports, clients and the operator at the ports of PD and the stores,
 * everybody at the status ports (probes, metrics; they change nothing). Out: to its own pods, and to DNS.
 *
 * @param clientNamespaceLabels labels of the namespaces whose pods are clients; absent: all namespaces
 */
export function buildNetworkPolicy(
  cluster: ClusterIdentity,
  clientNamespaceLabels: Readonly<Record<string, string>> | undefined,
): NetworkPolicy {
  const tcp = (port: number) => ({ protocol: "TCP", port });
  const clientPorts = [tcp(PORTS.pd), tcp(PORTS.store)];
  const ownPorts = [...clientPorts, tcp(PORTS.pdRaft), tcp(PORTS.storeRaft)];
  const ownPods = { podSelector: { matchLabels: selectorOf(cluster) } };
  const operator = {
    namespaceSelector: {},
    podSelector: { matchLabels: { "app.kubernetes.io/name": "rhea-operator" } },
  };
  const namespaces = clientNamespaceLabels === undefined ? {} : { matchLabels: { ...clientNamespaceLabels } };
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: metadataOf(cluster, cluster.name),
    spec: {
      ...ownPods,
      policyTypes: ["Ingress", "Egress"],
      ingress: [
        { from: [ownPods], ports: ownPorts },
        { from: [{ namespaceSelector: namespaces }, operator], ports: clientPorts },
        { ports: [tcp(PORTS.pdStatus), tcp(PORTS.storeStatus)] },
      ],
      egress: [
        { to: [ownPods], ports: ownPorts },
        { ports: DNS_PORTS.flatMap((port) => [{ protocol: "UDP", port }, tcp(port)]) },
      ],
    },
  };
}
