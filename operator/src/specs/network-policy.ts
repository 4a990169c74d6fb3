/** Builds the NetworkPolicies of a cluster, its backup pods and its gateway. */
import type { DesiredCluster, DesiredEtcd } from "../api/index.js";
import type { NetworkPolicy } from "../kube/index.js";
import { etcdPorts } from "./etcd-ports.js";
import { PORTS, metadataOf, selectorOf, type ClusterIdentity, type Workload } from "./identity.js";

/**
 * OpenShift's DNS uses 5353. The policy selects DNS by port, because the resolver's location varies between clusters.
 */
const DNS_PORTS = [53, 5353];
/**
 * A policy cannot select the API server, and sees its port behind the Service. The last two are minikube's and
 * MicroK8s'.
 */
const API_SERVER_PORTS = [443, 6443, 8443, 16443];

const tcp = (port: number) => ({ protocol: "TCP", port });
const namespaces = (labels: Readonly<Record<string, string>> | undefined) => ({
  namespaceSelector: labels === undefined ? {} : { matchLabels: { ...labels } },
});

/**
 * Builds a cluster's NetworkPolicy. Ingress: its own pods on the raft ports, clients and the operator on the gRPC
 * ports, and anyone on the read-only status ports. Egress: its own pods, DNS, and the PD of another cluster if it uses
 * that.
 *
 * @param clientNamespaceLabels labels of the namespaces whose pods are clients; absent: all namespaces
 * @param guests names of the clusters that use this one's PD
 * @param etcd present: its clients reach the port of keyspaces
 */
export function buildNetworkPolicy(
  cluster: ClusterIdentity,
  clientNamespaceLabels: Readonly<Record<string, string>> | undefined,
  guests: readonly string[] = [],
  etcd?: DesiredEtcd,
): NetworkPolicy {
  const clientPorts = [tcp(PORTS.pd), tcp(PORTS.store)];
  const ownPorts = [...clientPorts, tcp(PORTS.pdRaft), tcp(PORTS.storeRaft)];
  const ownPods = { podSelector: { matchLabels: selectorOf(cluster) } };
  const operator = {
    namespaceSelector: {},
    podSelector: { matchLabels: { "app.kubernetes.io/name": "rhea-operator" } },
  };
  const podsOf = (name: string, component: Workload) => ({
    podSelector: { matchLabels: selectorOf({ name }, component) },
  });
  // Clients of a load balancer or node port are in no namespace. An empty list admits every source.
  const isEtcdOpen = (etcd?.service?.type ?? "ClusterIP") !== "ClusterIP" && etcd?.clientNamespaceLabels === undefined;
  const etcdClients = isEtcdOpen
    ? []
    : [
        namespaces(etcd?.clientNamespaceLabels),
        ...tenantPeers(etcd),
        ...(etcd?.clientNamespaceLabels === undefined ? [] : [operator]),
      ];
  const { pdCluster } = cluster;
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: metadataOf(cluster, cluster.name),
    spec: {
      ...ownPods,
      policyTypes: ["Ingress", "Egress"],
      ingress: [
        { from: [ownPods], ports: ownPorts },
        { from: [namespaces(clientNamespaceLabels), operator], ports: clientPorts },
        { ports: [tcp(PORTS.pdStatus), tcp(PORTS.storeStatus)] },
        ...(guests.length === 0 || clientNamespaceLabels === undefined
          ? []
          : [
              {
                from: guests.flatMap((name) => [podsOf(name, "backup"), podsOf(name, "gateway")]),
                ports: [tcp(PORTS.pd)],
              },
            ]),
        ...(guests.length === 0 ? [] : [{ from: guests.map((name) => podsOf(name, "store")), ports: [tcp(PORTS.pd)] }]),
        ...(etcd === undefined ? [] : [{ from: etcdClients, ports: etcdPorts(etcd).map(({ port }) => tcp(port)) }]),
      ],
      egress: [
        { to: [ownPods], ports: ownPorts },
        { ports: DNS_PORTS.flatMap((port) => [{ protocol: "UDP", port }, tcp(port)]) },
        ...(pdCluster === undefined ? [] : [{ to: [podsOf(pdCluster, "pd")], ports: [tcp(PORTS.pd)] }]),
      ],
    },
  };
}

/**
 * Lets the backup and restore pods reach any address: a NetworkPolicy cannot select a bucket or an identity provider by
 * name.
 */
export function buildBackupNetworkPolicy(cluster: ClusterIdentity): NetworkPolicy {
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    // No cluster's name has a dot, so this is never another cluster's policy.
    metadata: metadataOf(cluster, `${cluster.name}.backup`, "backup"),
    spec: { podSelector: { matchLabels: selectorOf(cluster, "backup") }, policyTypes: ["Egress"], egress: [{}] },
  };
}

/** Adds to the cluster's policy: clients reach the gateway, and the gateway reaches the API server to review tokens. */
export function buildGatewayNetworkPolicy(
  cluster: ClusterIdentity,
  { gateway, networkPolicy }: DesiredCluster,
): NetworkPolicy {
  const from = gateway?.service.type === "ClusterIP" ? [namespaces(networkPolicy.clientNamespaceLabels)] : [];
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: metadataOf(cluster, `${cluster.name}.gateway`, "gateway"),
    spec: {
      podSelector: { matchLabels: selectorOf(cluster, "gateway") },
      policyTypes: ["Ingress", "Egress"],
      ingress: [{ from, ports: [tcp(PORTS.gateway)] }],
      egress: [{ ports: API_SERVER_PORTS.map(tcp) }],
    },
  };
}

/** Selects the namespaces that may have RheaKeyspaces, unless all namespaces are clients already. */
function tenantPeers(etcd: DesiredEtcd | undefined) {
  const values = [...(etcd?.allowedNamespaces ?? [])];
  if (values.length === 0 || etcd?.clientNamespaceLabels === undefined) return [];
  return [
    { namespaceSelector: { matchExpressions: [{ key: "kubernetes.io/metadata.name", operator: "In", values }] } },
  ];
}
