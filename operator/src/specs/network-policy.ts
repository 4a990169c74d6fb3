/** Builds the NetworkPolicies of a cluster, its backup pods and its gateway. docs/operating/network.md lists them. */
import type { DesiredCluster, DesiredEtcd, RheaClusterSpec } from "../api/index.js";
import type { NetworkPolicy } from "../kube/index.js";
import { etcdPorts } from "./etcd-ports.js";
import { PORTS, metadataOf, selectorOf, type ClusterIdentity, type Workload } from "./identity.js";
import { proxyGroupsOf } from "./proxy-access.js";

type Labels = Readonly<Record<string, string>>;
type IngressRule = NonNullable<NonNullable<NetworkPolicy["spec"]>["ingress"]>[number];
type Peers = NonNullable<IngressRule["from"]>;

/**
 * OpenShift's DNS uses 5353. The policy selects DNS by port, because the resolver's location varies between clusters.
 */
const DNS_PORTS = [53, 5353];
/**
 * A policy cannot select the API server, and sees its port behind the Service. The last two are minikube's and
 * MicroK8s'.
 */
const API_SERVER_PORTS = [443, 6443, 8443, 16443];
/** Between meshed pods, a policy sees only these ports: Istio's in ambient mode, and Linkerd's. */
const MESH_PORTS = [15008, 4143];
/** Istio's ambient mode gives the kubelet's probes these source addresses. */
const AMBIENT_PROBES = ["169.254.7.127/32", "fd16:9254:7127:1337:ffff:ffff:ffff:ffff/128"];
const NAMESPACE_NAME = "kubernetes.io/metadata.name";

const tcp = (port: number) => ({ protocol: "TCP", port });
const namespaces = (labels: Labels | undefined) => ({
  namespaceSelector: labels === undefined ? {} : { matchLabels: { ...labels } },
});
/** The namespaces of clients. Those of teams are among them, whatever the selector. */
const clients = (labels: Labels | undefined, teamLabels: Labels | undefined) => [
  namespaces(labels),
  ...(labels === undefined || teamLabels === undefined ? [] : [namespaces(teamLabels)]),
];
const podsOf = (name: string, component: Workload) => ({
  podSelector: { matchLabels: selectorOf({ name }, component) },
});
const withMesh = (ports: readonly number[]) => [...ports, ...MESH_PORTS].map(tcp);
const admit = (from: Peers, ports: readonly number[]): IngressRule => ({ from, ports: withMesh(ports) });
/** Omits the mesh's ports, which lead to every port of a pod, and so would void the other rules. */
const admitAll = (ports: readonly number[]): IngressRule => ({ ports: ports.map(tcp) });

export interface NetworkPolicyOptions {
  readonly teamNamespaceLabels?: Labels | undefined;
  /** Labels of the namespaces that may read metrics. Absent: every address may. */
  readonly metricsNamespaceLabels?: Labels | undefined;
  /** Absent: a pod with the operator's label is admitted from any namespace. */
  readonly operatorNamespace?: string | undefined;
}

/**
 * Builds a cluster's NetworkPolicy, which selects all its pods. Ingress: its own pods on the raft ports, clients and
 * the operator on the gRPC ports, and readers of metrics on the status ports. Egress: its own pods, DNS, and the PD of
 * another cluster if it uses that.
 *
 * @param clientNamespaceLabels labels of the namespaces whose pods are clients; absent: all namespaces
 * @param guests names of the clusters that use this one's PD
 * @param etcd present: its clients reach the port of keyspaces
 */
export function buildNetworkPolicy(
  cluster: ClusterIdentity,
  clientNamespaceLabels: Labels | undefined,
  guests: readonly string[] = [],
  etcd?: DesiredEtcd,
  { teamNamespaceLabels, metricsNamespaceLabels, operatorNamespace }: NetworkPolicyOptions = {},
): NetworkPolicy {
  const clientPorts = [PORTS.pd, PORTS.store];
  const ownPorts = [...clientPorts, PORTS.pdRaft, PORTS.storeRaft];
  const ownPods = { podSelector: { matchLabels: selectorOf(cluster) } };
  const operator = {
    ...namespaces(operatorNamespace === undefined ? undefined : { [NAMESPACE_NAME]: operatorNamespace }),
    podSelector: { matchLabels: { "app.kubernetes.io/name": "rhea-operator" } },
  };
  const guestPods = guests.flatMap((name) => [podsOf(name, "store"), podsOf(name, "backup"), podsOf(name, "gateway")]);
  const { pdCluster } = cluster;
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: metadataOf(cluster, cluster.name),
    spec: {
      ...ownPods,
      policyTypes: ["Ingress", "Egress"],
      ingress: [
        admit([ownPods], ownPorts),
        admit([...clients(clientNamespaceLabels, teamNamespaceLabels), operator], clientPorts),
        ...statusRules(metricsNamespaceLabels, operator),
        ...(guests.length === 0 ? [] : [admit(guestPods, [PORTS.pd])]),
        ...(etcd === undefined ? [] : [etcdRule(etcd, teamNamespaceLabels, operator)]),
      ],
      egress: [
        { to: [ownPods], ports: withMesh(ownPorts) },
        { ports: DNS_PORTS.flatMap((port) => [{ protocol: "UDP", port }, tcp(port)]) },
        ...(pdCluster === undefined ? [] : [{ to: [podsOf(pdCluster, "pd")], ports: withMesh([PORTS.pd]) }]),
      ],
    },
  };
}

/** The operator reads the backup agent's status. Network plugins admit probes that come from the pod's node. */
function statusRules(labels: Labels | undefined, operator: Peers[number]): IngressRule[] {
  const ports = [PORTS.pdStatus, PORTS.storeStatus];
  if (labels === undefined) return [admitAll(ports)];
  return [
    admit([namespaces(labels), operator], ports),
    { from: AMBIENT_PROBES.map((cidr) => ({ ipBlock: { cidr } })), ports: ports.map(tcp) },
  ];
}

function etcdRule(etcd: DesiredEtcd, teamLabels: Labels | undefined, operator: Peers[number]): IngressRule {
  const ports = etcdPorts(etcd).map(({ port }) => port);
  const { clientNamespaceLabels: labels, allowedNamespaces: tenants = [] } = etcd;
  // Clients of a load balancer or node port are in no namespace.
  if (labels === undefined)
    return (etcd.service?.type ?? "ClusterIP") === "ClusterIP" ? admit([namespaces(labels)], ports) : admitAll(ports);
  const byName = { matchExpressions: [{ key: NAMESPACE_NAME, operator: "In", values: [...tenants] }] };
  return admit(
    [...clients(labels, teamLabels), ...(tenants.length === 0 ? [] : [{ namespaceSelector: byName }]), operator],
    ports,
  );
}

/**
 * Adds to the cluster's policy: what the backup and restore pods reach outside the cluster. Without `backupEgress`,
 * that is any address if they use S3, which a policy cannot select by name, or have a template, which may add sidecars.
 */
export function buildBackupNetworkPolicy(
  cluster: ClusterIdentity,
  { backup, restoreFrom, networkPolicy }: Pick<RheaClusterSpec, "backup" | "restoreFrom" | "networkPolicy"> = {},
): NetworkPolicy {
  const needsNetwork = [backup?.destination.s3, backup?.podTemplate, restoreFrom?.source?.s3, restoreFrom?.podTemplate];
  const rules = networkPolicy?.backupEgress ?? (needsNetwork.some((field) => field !== undefined) ? [{}] : []);
  const egress = rules.map(({ ports, ...rule }) => ({
    ...rule,
    ...(ports && { ports: ports.map((port) => ({ protocol: "TCP", ...port })) }),
  }));
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    // No cluster's name has a dot, so this is never another cluster's policy.
    metadata: metadataOf(cluster, `${cluster.name}.backup`, "backup"),
    spec: { podSelector: { matchLabels: selectorOf(cluster, "backup") }, policyTypes: ["Egress"], egress },
  };
}

/** The API server is in no namespace, and the address that its proxy calls from depends on the network plugin. */
function proxyRules(desired: DesiredCluster): IngressRule[] {
  const { clientNamespaceLabels, apiServerCidrs = [] } = desired.networkPolicy;
  if (proxyGroupsOf(desired).length === 0) return [];
  if (clientNamespaceLabels === undefined && apiServerCidrs.length === 0) return [admitAll([PORTS.gateway])];
  const from = [
    namespaces({ [NAMESPACE_NAME]: "kube-system" }),
    ...apiServerCidrs.map((cidr) => ({ ipBlock: { cidr } })),
  ];
  return [{ from, ports: [tcp(PORTS.gateway)] }];
}

/**
 * Adds to the cluster's policy: clients and the API server's proxy reach the gateway, and the gateway reaches the API
 * server to review tokens, and the issuers for their keys.
 */
export function buildGatewayNetworkPolicy(cluster: ClusterIdentity, desired: DesiredCluster): NetworkPolicy {
  const { gateway, networkPolicy } = desired;
  const issuerPorts = (gateway?.issuers ?? []).map(({ url }) => Number(URL.parse(url)?.port || 443));
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: metadataOf(cluster, `${cluster.name}.gateway`, "gateway"),
    spec: {
      podSelector: { matchLabels: selectorOf(cluster, "gateway") },
      policyTypes: ["Ingress", "Egress"],
      ingress: [
        gateway?.service.type === "ClusterIP"
          ? admit(clients(networkPolicy.clientNamespaceLabels, networkPolicy.teamNamespaceLabels), [PORTS.gateway])
          : admitAll([PORTS.gateway]),
        ...proxyRules(desired),
      ],
      egress: [{ ports: [...new Set([...API_SERVER_PORTS, ...issuerPorts])].map(tcp) }],
    },
  };
}
