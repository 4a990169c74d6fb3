import type { DesiredCluster, DesiredEtcd, DesiredGateway } from "../api/index.js";
import { defined } from "../defined.js";
import type { Service } from "../kube/index.js";
import { etcdPorts } from "./etcd-ports.js";
import {
  NEXT_ORDINAL_ANNOTATION,
  PORTS,
  etcdServiceName,
  gatewayName,
  ownMetadataOf,
  selectorOf,
  serviceName,
  type ClusterIdentity,
  type Component,
  type Workload,
} from "./identity.js";
import { mergeMetadata, withUserMetadata } from "./user-metadata.js";

/**
 * Builds a component's headless Service. It publishes unready pods too, because members must reach each other to become
 * ready. Without `appProtocol`, a service mesh takes a port named `grpc` for plaintext HTTP/2.
 *
 * @param nextOrdinal persisted as an annotation, so that ordinals are never reused
 * @param state further annotations that the operator reads back
 */
export function buildService(
  cluster: ClusterIdentity,
  component: Component,
  nextOrdinal: number,
  { tls, pdPod, storePod }: DesiredCluster,
  state: Readonly<Record<string, string>> = {},
): Service {
  const metadata = ownMetadataOf(cluster, serviceName(cluster, component), component);
  const user = mergeMetadata(cluster.commonMetadata, (component === "pd" ? pdPod : storePod).serviceMetadata);
  const ports = [
    { name: "grpc", port: PORTS[component], appProtocol: tls.isEnabled ? "tls" : "grpc" },
    { name: "status", port: PORTS[`${component}Status`], appProtocol: "http" },
    { name: "raft", port: PORTS[`${component}Raft`], appProtocol: tls.isEnabled ? "tls" : "tcp" },
  ];
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: withUserMetadata(
      { ...metadata, annotations: { ...state, [NEXT_ORDINAL_ANNOTATION]: String(nextOrdinal) } },
      user,
    ),
    spec: {
      type: "ClusterIP",
      clusterIP: "None",
      publishNotReadyAddresses: true,
      ipFamilyPolicy: "PreferDualStack",
      selector: selectorOf(cluster, component),
      ports: ports.map((each) => ({ ...each, targetPort: each.port, protocol: "TCP" })),
    },
  };
}

/**
 * Builds the etcd Service, which selects the ready stores. Target ports are named, so pods that do not have a port yet
 * get no traffic for it.
 */
export function buildEtcdService(cluster: ClusterIdentity, etcd: DesiredEtcd | undefined): Service {
  return clientService(cluster, etcdServiceName(cluster), "store", etcdPorts(etcd), etcd?.service);
}

/** @param kubernetesMinor a lower bound of the API server's minor version */
export function buildGatewayService(
  cluster: ClusterIdentity,
  gateway: DesiredGateway,
  kubernetesMinor: number,
): Service {
  const { trafficDistribution: wanted, ...rest } = gateway.service;
  const service = { ...rest, ...defined({ trafficDistribution: spellingOf(wanted, kubernetesMinor) }) };
  return clientService(cluster, gatewayName(cluster), "gateway", [{ name: "https", port: 443 }], service);
}

/** Kubernetes enables the field from 1.31 on, and until 1.34 knows PreferSameZone only as PreferClose. */
function spellingOf(wanted: string | undefined, kubernetesMinor: number): string | undefined {
  if (wanted === "None") return undefined;
  if (wanted !== "PreferSameZone" || kubernetesMinor >= 34) return wanted;
  return kubernetesMinor >= 31 ? "PreferClose" : undefined;
}

type ServiceFields = Omit<DesiredGateway["service"], "trafficDistribution"> & { readonly trafficDistribution?: string };

/**
 * The keys of `fields` are recorded in an annotation. A live Service may have more fields than the wanted one, so the
 * removal of one would otherwise go unnoticed.
 */
function clientService(
  cluster: ClusterIdentity,
  objectName: string,
  workload: Workload,
  ports: readonly { readonly name: string; readonly port: number }[],
  { type = "ClusterIP", metadata, ...fields }: ServiceFields = {},
): Service {
  const { nodePort, externalTrafficPolicy, loadBalancerClass, loadBalancerSourceRanges: ranges } = fields;
  const user = mergeMetadata(cluster.commonMetadata, metadata);
  // For `https`, Azure's load balancer replaces its TCP health probe with a request for /, which must return 200.
  const appProtocol = workload === "gateway" && type !== "LoadBalancer" ? "https" : "tls";
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: withUserMetadata(ownMetadataOf(cluster, objectName, workload), user, Object.keys(fields)),
    spec: {
      type,
      ...defined({ externalTrafficPolicy, loadBalancerClass, loadBalancerSourceRanges: ranges && [...ranges] }),
      ...defined({ trafficDistribution: fields.trafficDistribution }),
      ipFamilyPolicy: "PreferDualStack",
      selector: selectorOf(cluster, workload),
      ports: ports.map(({ name, port }, index) => ({
        name,
        port,
        targetPort: name,
        protocol: "TCP",
        appProtocol,
        ...(index === 0 ? defined({ nodePort }) : {}),
      })),
    },
  };
}
