/**
 * Syncs each member's objects: its RheaStore, its pod's metadata, and its claims' metadata and size. Writes only what
 * differs.
 */
import { defined } from "../../../defined.js";
import { RESOURCES, type PersistentVolumeClaim } from "../../../kube/index.js";
import { hasLeft, type Blocked, type MemberRecord, type Observed, type Plan } from "../../../plan/index.js";
import {
  DEFAULT_CLASS,
  INITIALISED_ANNOTATION,
  INITIAL_STATE_ANNOTATION,
  LOG_VOLUME_ANNOTATION,
  REQUESTED_CLASS_ANNOTATION,
  buildRheaStore,
  claimAnnotations,
  claimName,
  extraClaimMetadata,
  isGuestOwner,
  labelsOf,
  metadataPatch,
  annotatedClusterId,
  ownedBy,
  podMetadataPatch,
  servedAnnotation,
  type Component,
} from "../../../specs/index.js";
import { isOwnedByPredecessor, type ClusterObjects } from "../observe/cluster-objects.js";
import { STORES, type Caches } from "../deps.js";
import { hasLogVolume, lacksRequestedClass, volumesOf } from "../observe/member-volumes.js";
import { isSubset } from "../subset.js";
import { ensureObject } from "./sync-objects.js";
import { attempt, type Writer } from "./writer.js";
import { resizeOf } from "./claim-size.js";

/** Writes that were refused. */
export interface Refused {
  /**
   * Writes of state that must outlive a pod: its ordinal, and that and how it has served. They block stops and
   * deletions.
   */
  readonly unpersisted: readonly Blocked[];
  readonly others: readonly Blocked[];
}

/** Called in mode Reconcile, before the plan's actions. Returns the rejected writes. */
export async function syncMembers(
  caches: Caches,
  objects: ClusterObjects,
  observed: Observed,
  writer: Writer,
  servedRevisions?: Plan["served"],
): Promise<Refused> {
  const unpersisted: Blocked[] = [];
  const others: Blocked[] = [];
  for (const component of ["pd", "store"] as const) {
    const records = component === "pd" ? observed.pds : observed.stores;
    for (const { name, ordinal, initialised } of records) {
      const record = buildRheaStore(objects.identity, name, ordinal);
      if (component === "store" && !hasLeft(observed.view, name))
        others.push(...(await attempt(name, () => ensureObject(caches.rheastores.store, STORES, record, writer))));
      others.push(...(await syncPod(objects, component, { name, initialised }, writer)));
      for (const { volume, storage } of volumesOf(objects, component, name)) {
        const claim = objects.claims[component].get(claimName(name, volume));
        if (claim === undefined || claim.metadata?.deletionTimestamp !== undefined) continue;
        const patch = (change: object) =>
          attempt(name, () => writer.patch(RESOURCES.persistentVolumeClaims, claim, change));
        const served = defined({ servedRevision: volume === "data" ? servedRevisions?.get(name) : undefined });
        const metadata = claimMetadata(objects, component, { name, initialised, ...served }, claim, storage.className);
        const extra = metadataPatch(extraClaimMetadata(objects.identity, storage.metadata), claim.metadata);
        const resize = resizeOf(claim, storage, caches.storageclasses.store);
        if (resize.kind === "impossible") others.push({ object: name, reason: resize.why });
        // Patch the metadata before the size, and separately, because a quota may refuse the size.
        // A policy may refuse every other patch until the claim has the user's labels.
        if (metadata !== undefined)
          unpersisted.push(...(await patchFirstAccepted(patch, [{ metadata }, extra && { metadata: extra }])));
        else {
          const size = "patch" in resize ? resize.patch : undefined;
          const refused = await patchFirstAccepted(patch, [size, extra && { metadata: extra }]);
          // Without the RecoverVolumeExpansionFailure feature a request cannot be lowered. That must not keep the
          // cluster unready for good.
          others.push(...refused.map((each) => ({ ...each, isRefusedWrite: resize.kind !== "lower" })));
        }
      }
    }
  }
  return { unpersisted, others };
}

/** A patch changes the resource version, so the remaining changes wait for the next reconcile. Returns the refusals. */
async function patchFirstAccepted(
  patch: (change: object) => Promise<readonly Blocked[]>,
  changes: readonly (object | undefined)[],
): Promise<readonly Blocked[]> {
  const refused: Blocked[] = [];
  for (const change of changes.filter((each) => each !== undefined)) {
    const refusals = await patch(change);
    if (refusals.length === 0) break;
    refused.push(...refusals);
  }
  return refused;
}

async function syncPod(
  objects: ClusterObjects,
  component: Component,
  { name, initialised }: Pick<MemberRecord, "name" | "initialised">,
  writer: Writer,
): Promise<readonly Blocked[]> {
  const { identity, desired } = objects;
  const pod = objects.pods[component].get(name);
  if (pod === undefined || isOwnedByPredecessor(pod, identity.uid)) return [];
  const { metadata = {} } = pod;
  if (metadata.deletionTimestamp !== undefined) return [];
  const hasOwner = metadata.ownerReferences?.some(({ uid }) => uid === identity.uid) === true;
  const own = {
    labels: labelsOf(identity, component, name),
    // Otherwise the first member, restarted on a wiped volume, would bootstrap a second PD.
    ...(component === "pd" && initialised ? { annotations: { [INITIAL_STATE_ANNOTATION]: "existing" } } : {}),
    ...(hasOwner
      ? {}
      : { ownerReferences: [...(metadata.ownerReferences ?? []).filter(isGuestOwner), ...ownedBy(identity)] }),
  };
  const { template } = component === "pd" ? desired.pdPod : desired.storePod;
  return patchFirstAccepted(
    (change) => attempt(name, () => writer.patch(RESOURCES.pods, pod, change)),
    [isSubset(own, metadata) ? undefined : { metadata: own }, podMetadataPatch(pod, template, identity.commonMetadata)],
  );
}

/** Returns what has to change in a claim's metadata; undefined if nothing has. */
function claimMetadata(
  objects: ClusterObjects,
  component: Component,
  { name, initialised: isInitialised, servedRevision }: Pick<MemberRecord, "name" | "initialised" | "servedRevision">,
  claim: PersistentVolumeClaim,
  className = DEFAULT_CLASS,
): object | undefined {
  const { identity, desired } = objects;
  const labels = labelsOf(identity, component, name);
  const { annotations, ownerReferences = [] } = claim.metadata ?? {};
  // Owner references are only added here; syncRetention removes them.
  // A deleted cluster that waits on its finalizer must not adopt claims that the user has orphaned.
  const isDeleted = objects.object.metadata?.deletionTimestamp !== undefined;
  const lacksOwner =
    desired.deletionPolicy === "Delete" && !isDeleted && !ownerReferences.some(({ uid }) => uid === identity.uid);
  // A claim with an unrelated cluster id keeps it, so that the user can see why the process refuses its data.
  const isOurs = [undefined, identity.clusterId, ...(identity.copyOf ?? [])].includes(annotatedClusterId(claim));
  const wanted = {
    ...(isOurs ? claimAnnotations(identity) : {}),
    ...(lacksRequestedClass(claim) ? { [REQUESTED_CLASS_ANNOTATION]: className } : {}),
    ...(servedRevision && servedAnnotation(identity, servedRevision)),
    ...(isInitialised ? { [INITIALISED_ANNOTATION]: "true" } : {}),
    ...(isInitialised && component === "store" && hasLogVolume(objects, name)
      ? { [LOG_VOLUME_ANNOTATION]: "true" }
      : {}),
  };
  const change = {
    ...(isSubset(labels, claim.metadata?.labels) ? {} : { labels }),
    ...(isSubset(wanted, annotations) ? {} : { annotations: wanted }),
    ...(lacksOwner ? { ownerReferences: [...ownerReferences, ...ownedBy(identity)] } : {}),
  };
  return Object.keys(change).length === 0 ? undefined : change;
}
