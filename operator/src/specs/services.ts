import type { DesiredEtcd, DesiredGateway, MetadataSpec } from "../api/index.js";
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
  const { type = "ClusterIP", metadata } = etcd?.service ?? {};
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: withUserMetadata(metadataOf(cluster, etcdServiceName(cluster), "store"), metadata),
    spec: {
      type,
      ipFamilyPolicy: "PreferDualStack",
      selector: selectorOf(cluster, "store"),
      ports: etcdPorts(etcd).map(({ name, port }) => ({ name, port, targetPort: name, protocol: "TCP" })),
    },
  };
}

export function buildGatewayService(cluster: ClusterIdentity, gateway: DesiredGateway): Service {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: withUserMetadata(metadataOf(cluster, gatewayName(cluster), "gateway"), gateway.pod.serviceMetadata),
    spec: {
      type: gateway.serviceType,
      ipFamilyPolicy: "PreferDualStack",
      selector: selectorOf(cluster, "gateway"),
      ports: [{ name: "https", port: 443, targetPort: "https", protocol: "TCP" }],
    },
  };
}
