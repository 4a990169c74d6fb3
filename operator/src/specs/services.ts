import type { DesiredEtcd, MetadataSpec } from "../api/index.js";
import type { Service } from "../kube/index.js";
import {
  NEXT_ORDINAL_ANNOTATION,
  PORTS,
  etcdServiceName,
  metadataOf,
  selectorOf,
  serviceName,
  type ClusterIdentity,
  type Component,
} from "./identity.js";
import { withUserMetadata } from "./user-metadata.js";

/**
 * Builds the headless service that gives the pods of a component their names. Pods that are not ready have names too: PD members must find
 * each other to become ready, and a store that recovers is told so by its peers.
 *
 * @param nextOrdinal remembered as an annotation: ordinals are never given out twice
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

/** Builds the service of keyspaces, over the stores that are ready. The pods' port goes by name, which leaves out those that do not have it yet. */
export function buildEtcdService(
  cluster: ClusterIdentity,
  { type = "ClusterIP", metadata }: DesiredEtcd["service"] = {},
): Service {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: withUserMetadata(metadataOf(cluster, etcdServiceName(cluster), "store"), metadata),
    spec: {
      type,
      ipFamilyPolicy: "PreferDualStack",
      selector: selectorOf(cluster, "store"),
      ports: [{ name: "etcd", port: PORTS.etcd, targetPort: "etcd", protocol: "TCP" }],
    },
  };
}
