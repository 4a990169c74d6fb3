/**
 * The sizes of bound claims: how they follow the spec, and how far the spec may be lowered.
 *
 * A volume never shrinks. A claim's request is lowered only to back out of an unfinished expansion, and only if it
 * still equals the operator's own request in REQUESTED_SIZE_ANNOTATION, so a size that a user raised by hand stays.
 */
import { quantityBytes } from "@rhea/resources";
import type { RheaClusterStatus } from "../../../api/index.js";
import type { PersistentVolumeClaim, StorageClass } from "../../../kube/index.js";
import { REQUESTED_SIZE_ANNOTATION, claimName, type Component } from "../../../specs/index.js";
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
  wanted: string,
  classes: ReadonlyMap<string, StorageClass>,
): Resize {
  const now = requestOf(claim);
  const [nowBytes, wantedBytes] = [quantityBytes(now), quantityBytes(wanted)];
  if (claim.status?.phase !== "Bound" || wantedBytes === nowBytes) return { kind: "none" };
  const patch = {
    metadata: { annotations: { [REQUESTED_SIZE_ANNOTATION]: wanted } },
    spec: { resources: { requests: { storage: wanted } } },
  };
  if (wantedBytes > nowBytes) {
    const className = claim.spec?.storageClassName ?? "";
    if (classes.get(className)?.allowVolumeExpansion === true) return { kind: "grow", patch };
    return {
      kind: "impossible",
      why: `its volume has ${now}, wanted ${wanted}, and StorageClass ${className} does not allow expansion: set allowVolumeExpansion: true on it, or drain the stores one by one to replace them`,
    };
  }
  const granted = grantedSize(claim);
  const isRaisedByHand = quantityBytes(claim.metadata?.annotations?.[REQUESTED_SIZE_ANNOTATION] ?? "0") !== nowBytes;
  if (isRaisedByHand || granted === now) return { kind: "none" };
  if (wantedBytes > quantityBytes(granted)) return { kind: "lower", patch };
  return {
    kind: "impossible",
    why: `its claim still requests ${now}, and Kubernetes can only lower that to more than its capacity: set a size above ${granted}, or replace the member`,
  };
}
