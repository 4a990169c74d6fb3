import type { StorageDemand } from "../api/index.js";
import type { PersistentVolumeClaim } from "../kube/index.js";
import {
  MADE_EMPTY_ANNOTATION,
  claimAnnotations,
  claimName,
  labelsOf,
  ownedBy,
  type ClusterIdentity,
  type Component,
} from "./identity.js";

/**
 * Builds the claim of a member's volume.
 *
 * @param isOwned whether it goes with the RheaCluster (deletionPolicy Delete); otherwise it stays and is adopted again
 */
export function buildVolumeClaim(
  cluster: ClusterIdentity,
  component: Component,
  member: string,
  volume: "data" | "log",
  { size, className }: StorageDemand,
  isOwned: boolean,
): PersistentVolumeClaim {
  return {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: {
      name: claimName(member, volume),
      namespace: cluster.namespace,
      labels: labelsOf(cluster, component, member),
      annotations: { ...claimAnnotations(cluster), [MADE_EMPTY_ANNOTATION]: cluster.uid },
      ...(isOwned ? { ownerReferences: ownedBy(cluster) } : {}),
    },
    spec: {
      accessModes: ["ReadWriteOnce"],
      resources: { requests: { storage: size } },
      ...(className === undefined ? {} : { storageClassName: className }),
    },
  };
}
