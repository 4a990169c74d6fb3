/** Determines a RheaCluster's cluster id. As in etcd, processes with different ids refuse each other. */
import { createHash } from "node:crypto";
import { clusterIdFrom } from "@rhea/common";
import type { PersistentVolumeClaim } from "../../../kube/index.js";
import {
  legacyClusterId,
  isCopiedFrom,
  annotatedClusterId,
  annotatedSourceIds,
  type ClusterIdentity,
} from "../../../specs/index.js";
import type { RheaClusterObject } from "../deps.js";

/**
 * The id is recorded in the status and on every volume claim, so a recreated RheaCluster resumes its retained volumes.
 * Users who restore volumes by hand annotate the RheaCluster. Unannotated claims date from versions that hashed
 * `namespace/name`. A new cluster hashes its uid, so the id is stable even before it is recorded.
 *
 * Claims restored into another namespace are copies, and still hold the original's addresses. Such a cluster gets a new
 * id, and `copyOf` lists the old ones.
 *
 * @param claims the cluster's claims, except those awaiting garbage collection
 */
export function clusterIdOf(
  cluster: RheaClusterObject,
  claims: readonly PersistentVolumeClaim[],
): Pick<ClusterIdentity, "clusterId" | "copyOf"> {
  const { name = "", namespace = "", uid = "" } = cluster.metadata ?? {};
  const copies = claims.filter((claim) => isCopiedFrom(claim, { namespace, name }));
  const originals = [
    ...copies.flatMap((claim) => annotatedClusterId(claim) ?? []),
    ...[cluster, ...claims].flatMap(annotatedSourceIds),
  ];
  const known = [cluster.status?.clusterId, ...claims.map(annotatedClusterId), annotatedClusterId(cluster)].find(
    (id) => id !== undefined && !originals.includes(id),
  );
  const isOfEarlierVersion = claims.length > 0 && originals.length === 0;
  const idFromUid = () => clusterIdFrom(createHash("sha256").update(uid).digest());
  const clusterId = known ?? (isOfEarlierVersion ? legacyClusterId(namespace, name) : idFromUid());
  return { clusterId, ...(originals.length === 0 ? {} : { copyOf: [...new Set(originals)] }) };
}

/** The id with which a cluster starts again after the loss of all its volumes. */
export function successorIdOf({ uid, clusterId }: ClusterIdentity): number {
  return clusterIdFrom(createHash("sha256").update(`${uid}/${clusterId}`).digest());
}
