/**
 * The sizes of bound claims: how they follow the spec, and how far the spec may be lowered.
 *
 * A volume never shrinks. A claim's request is lowered only to back out of an unfinished expansion, and only if it
 * still equals the operator's own request in an annotation, so a size that a user raised by hand stays. The expansion
 * of a filling volume is lowered to `maxSize`, and any other to `size`.
 */
import { quantityBytes } from "@rhea/resources";
import type { DesiredStorage, RheaClusterStatus } from "../../../api/index.js";
import type { PersistentVolumeClaim, StorageClass } from "../../../kube/index.js";
import { EXPANDED_TO_ANNOTATION, REQUESTED_SIZE_ANNOTATION, claimName, type Component } from "../../../specs/index.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";

export function requestOf(claim: PersistentVolumeClaim): string {
  return claim.spec?.resources?.requests?.["storage"] ?? "0";
}

/** The lesser of request and capacity: an expansion may be unfinished, and a provisioner may round up. */
export function grantedSize(claim: PersistentVolumeClaim): string {
  const request = requestOf(claim);
  const capacity = claim.status?.capacity?.["storage"] ?? request;
  return quantityBytes(capacity) < quantityBytes(request) ? capacity : request;
}

/** The bound claims of one kind, smallest first. */
export function boundClaims(
  { claims }: ClusterObjects,
  component: Component,
  volume: "data" | "log",
): readonly PersistentVolumeClaim[] {
  return [...claims[component]]
    .flatMap(([name, claim]) =>
      name.startsWith(claimName("", volume)) && claim.status?.phase === "Bound" ? claim : [],
    )
    .sort((a, b) => quantityBytes(grantedSize(a)) - quantityBytes(grantedSize(b)));
}

/**
 * Computes `status.minVolumeSizes`, below which the CRD's rules refuse a size. Each is that of the smallest claim, so
 * that an expansion which only some claims completed can be reverted.
 */
export function minVolumeSizes(objects: ClusterObjects): RheaClusterStatus["minVolumeSizes"] {
  const { desired, claims } = objects;
  if (desired.mode === "Paused" && claims.pd.size + claims.store.size === 0) return undefined;
  const min = (component: Component, volume: "data" | "log") =>
    boundClaims(objects, component, volume).map(grantedSize)[0] ?? "0";
  return { pd: min("pd", "data"), data: min("store", "data"), log: min("store", "log") };
}

type Resize =
  | { readonly kind: "none" }
  /** `lower` reduces the request of an unfinished expansion. */
  | { readonly kind: "grow" | "lower"; readonly patch: object }
  | { readonly kind: "impossible"; readonly why: string };

/** Decides how a claim's request follows the spec. The API server accepts changes to bound claims only. */
export function resizeOf(
  claim: PersistentVolumeClaim,
  { size, maxSize = size }: Pick<DesiredStorage, "size" | "maxSize">,
  classes: ReadonlyMap<string, StorageClass>,
): Resize {
  if (claim.status?.phase !== "Bound") return { kind: "none" };
  const now = requestOf(claim);
  const nowBytes = quantityBytes(now);
  const patchOf = (annotation: string, storage: string) => ({
    metadata: { annotations: { [annotation]: storage } },
    spec: { resources: { requests: { storage } } },
  });
  if (quantityBytes(size) > nowBytes) {
    const className = claim.spec?.storageClassName ?? "";
    if (classes.get(className)?.allowVolumeExpansion === true)
      return { kind: "grow", patch: patchOf(REQUESTED_SIZE_ANNOTATION, size) };
    return {
      kind: "impossible",
      why: `its volume has ${now}, wanted ${size}, and StorageClass ${className} does not allow expansion: set allowVolumeExpansion: true on it, or drain the stores one by one to replace them`,
    };
  }
  const own = [
    { annotation: EXPANDED_TO_ANNOTATION, field: "maxSize", limit: maxSize },
    { annotation: REQUESTED_SIZE_ANNOTATION, field: "size", limit: size },
  ].find(({ annotation }) => quantityBytes(claim.metadata?.annotations?.[annotation] ?? "0") === nowBytes);
  const granted = grantedSize(claim);
  if (own === undefined || granted === now || quantityBytes(own.limit) >= nowBytes) return { kind: "none" };
  if (quantityBytes(own.limit) > quantityBytes(granted))
    return { kind: "lower", patch: patchOf(own.annotation, own.limit) };
  return {
    kind: "impossible",
    why: `its claim still requests ${now}, and Kubernetes can only lower that to more than its capacity: set a ${own.field} above ${granted}, or replace the member`,
  };
}
