import type { DesiredEtcd, DesiredGateway, MetadataSpec } from "../api/index.js";
import { defined } from "../defined.js";
import type { Service } from "../kube/index.js";
import { etcdPorts } from "./etcd-ports.js";
import {
  NEXT_ORDINAL_ANNOTATION,
  PORTS,
  etcdServiceName,
  gatewayName,
  metadataOf,
  selectorOf,
  serviceName,
  type ClusterIdentity,
  type Component,
  type Workload,
} from "./identity.js";
import { withUserMetadata } from "./user-metadata.js";

/**
 * Builds a component's headless Service. It publishes unready pods too, because members must reach each other to become
 * ready.
 *
 * @param nextOrdinal persisted as an annotation, so that ordinals are never reused
 */
export function buildService(
  cluster: ClusterIdentity,
  component: Component,
  nextOrdinal: number,
  user?: MetadataSpec,
): Service {
  const metadata = metadataOf(cluster, serviceName(cluster, component), component);
  const port = (name: string, number: number) => ({ name, port: number, targetPort: number, protocol: "TCP" });
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: withUserMetadata({ ...metadata, annotations: { [NEXT_ORDINAL_ANNOTATION]: String(nextOrdinal) } }, user),
    spec: {
      type: "ClusterIP",
      clusterIP: "None",
      publishNotReadyAddresses: true,
      ipFamilyPolicy: "PreferDualStack",
      selector: selectorOf(cluster, component),
      ports: [port("grpc", PORTS[component]), port("status", PORTS[`${component}Status`])],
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

export function buildGatewayService(cluster: ClusterIdentity, { service }: DesiredGateway): Service {
  return clientService(cluster, gatewayName(cluster), "gateway", [{ name: "https", port: 443 }], service);
}

/**
 * The keys of `fields` are recorded in an annotation. A live Service may have more fields than the wanted one, so the
 * removal of one would otherwise go unnoticed.
 */
function clientService(
  cluster: ClusterIdentity,
  objectName: string,
  workload: Workload,
  ports: readonly { readonly name: string; readonly port: number }[],
  { type = "ClusterIP", metadata, ...fields }: DesiredGateway["service"] = {},
): Service {
  const { nodePort, externalTrafficPolicy, loadBalancerClass, loadBalancerSourceRanges: ranges } = fields;
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: withUserMetadata(metadataOf(cluster, objectName, workload), metadata, Object.keys(fields)),
    spec: {
      type,
      ...defined({ externalTrafficPolicy, loadBalancerClass, loadBalancerSourceRanges: ranges && [...ranges] }),
      ipFamilyPolicy: "PreferDualStack",
      selector: selectorOf(cluster, workload),
      ports: ports.map(({ name, port }, index) => ({
        name,
        port,
        targetPort: name,
        protocol: "TCP",
        ...(index === 0 ? defined({ nodePort }) : {}),
      })),
    },
  };
}
