/** Determines the volumes of a store or PD member. They are fixed at its creation, even if the spec changes later. */
import type { DesiredStorage } from "../../../api/index.js";
import type { PersistentVolumeClaim } from "../../../kube/index.js";
import {
  INITIALISED_ANNOTATION,
  LOG_VOLUME_ANNOTATION,
  REQUESTED_CLASS_ANNOTATION,
  claimName,
  type Component,
} from "../../../specs/index.js";
import type { ClusterObjects } from "./cluster-objects.js";

export interface MemberVolume {
  readonly volume: "data" | "log";
  readonly storage: DesiredStorage;
}

/**
 * Whether a store has a separate log volume. A store that has served keeps its original layout, even if its RheaCluster
 * was recreated with a different `stores.logStorage`.
 */
export function hasLogVolume({ claims, pods, desired }: ClusterObjects, name: string): boolean {
  const log = claimName(name, "log");
  if (claims.store.has(log)) return true;
  const annotations = claims.store.get(claimName(name, "data"))?.metadata?.annotations;
  if (annotations?.[LOG_VOLUME_ANNOTATION] === "true") return true;
  if (annotations?.[INITIALISED_ANNOTATION] !== "true") return desired.logStorage !== undefined;
  // The claim may predate the annotation. If this guess is wrong, the store finds no log and refuses to serve.
  const mounted = pods.store.get(name)?.spec?.volumes ?? [];
  return mounted.some(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName === log);
}

/** Returns the volumes that a member has, or is to get. */
export function volumesOf(objects: ClusterObjects, component: Component, name: string): readonly MemberVolume[] {
  const { desired } = objects;
  if (component === "pd") return [{ volume: "data", storage: desired.pdStorage }];
  const data: MemberVolume = { volume: "data", storage: desired.storeStorage };
  if (!hasLogVolume(objects, name)) return [data];
  const found = objects.claims.store.get(claimName(name, "log"))?.spec?.resources?.requests?.["storage"];
  return [data, { volume: "log", storage: desired.logStorage ?? { size: found ?? "10Gi" } }];
}

/** Returns the claims of a member's volumes, as far as they exist: data first. */
export function claimsOf(
  objects: ClusterObjects,
  component: Component,
  name: string,
): readonly PersistentVolumeClaim[] {
  return volumesOf(objects, component, name).flatMap(
    ({ volume }) => objects.claims[component].get(claimName(name, volume)) ?? [],
  );
}

/**
 * Whether a bound claim lacks the requested class, as one from an earlier release or a restore does. It is taken to
 * match the spec.
 */
export function lacksRequestedClass({ status, metadata }: PersistentVolumeClaim): boolean {
  return status?.phase === "Bound" && metadata?.annotations?.[REQUESTED_CLASS_ANNOTATION] === undefined;
}

/**
 * Whether a claim has this class, or was requested with it before a webhook mapped it to another. Any class satisfies
 * undefined.
 */
export function hasClass({ spec, metadata }: PersistentVolumeClaim, className: string | undefined): boolean {
  return [undefined, spec?.storageClassName, metadata?.annotations?.[REQUESTED_CLASS_ANNOTATION]].includes(className);
}

/** Describes a store's bound volume that has another class than the spec names; undefined if there is none. */
export function outdatedStorageOf(objects: ClusterObjects, name: string): string | undefined {
  for (const { volume, storage } of volumesOf(objects, "store", name)) {
    const claim = objects.claims.store.get(claimName(name, volume));
    if (claim?.status?.phase === "Bound" && !lacksRequestedClass(claim) && !hasClass(claim, storage.className))
      return `its ${volume} volume does not have StorageClass ${storage.className ?? ""}`;
  }
  return undefined;
}
