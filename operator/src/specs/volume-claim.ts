/**
 * Builds the PersistentVolumeClaims of stores and PD members.
 *
 * A claim is built only to be created, never to be applied over an existing one: CREATED_EMPTY_ANNOTATION lets the
 * planner delete the volume of a store that never registered. The operator's labels and annotations override the
 * user's.
 */
import type { MetadataSpec, DesiredStorage } from "../api/index.js";
import type { ObjectMeta, PersistentVolumeClaim } from "../kube/index.js";
import {
  DEFAULT_CLASS,
  CREATED_EMPTY_ANNOTATION,
  REQUESTED_CLASS_ANNOTATION,
  REQUESTED_SIZE_ANNOTATION,
  claimAnnotations,
  claimName,
  labelsOf,
  ownedBy,
  type ClusterIdentity,
  type Component,
} from "./identity.js";
import { mergeMetadata, withUserMetadata, withoutKeysOf } from "./user-metadata.js";

/**
 * A retained object has no owner, so a GitOps tool that tracks objects by label takes it for one that was removed from
 * Git.
 */
export const PRUNE_PROTECTION = {
  "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
  "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
  "kustomize.toolkit.fluxcd.io/prune": "disabled",
};

/**
 * Returns the metadata of a claim that the operator does not depend on: the user's, over the protection from pruning.
 * Only the claim's own `user` metadata can lift that protection, not `commonMetadata`.
 */
export function extraClaimMetadata({ commonMetadata }: ClusterIdentity, user: MetadataSpec | undefined): ObjectMeta {
  const common = withoutKeysOf(commonMetadata, { annotations: PRUNE_PROTECTION });
  const metadata = withUserMetadata({}, mergeMetadata(common, user));
  return { ...metadata, annotations: { ...PRUNE_PROTECTION, ...metadata.annotations } };
}

/**
 * Builds the claim of a member's volume.
 *
 * @param isOwned whether it is garbage-collected with the RheaCluster (deletionPolicy Delete); otherwise it is retained
 */
export function buildVolumeClaim(
  cluster: ClusterIdentity,
  component: Component,
  member: string,
  volume: "data" | "log",
  { size, className, metadata }: DesiredStorage,
  isOwned: boolean,
): PersistentVolumeClaim {
  const extra = extraClaimMetadata(cluster, metadata);
  return {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: {
      name: claimName(member, volume),
      namespace: cluster.namespace,
      labels: { ...extra.labels, ...labelsOf(cluster, component, member) },
      annotations: {
        ...extra.annotations,
        ...claimAnnotations(cluster),
        [CREATED_EMPTY_ANNOTATION]: cluster.uid,
        [REQUESTED_SIZE_ANNOTATION]: size,
        [REQUESTED_CLASS_ANNOTATION]: className ?? DEFAULT_CLASS,
      },
      ...(isOwned ? { ownerReferences: ownedBy(cluster) } : {}),
    },
    spec: {
      accessModes: ["ReadWriteOnce"],
      resources: { requests: { storage: size } },
      ...(className === undefined ? {} : { storageClassName: className }),
    },
  };
}
