/**
 * Creates and discards the volume claims of members that have not served yet.
 *
 * A mistyped size or class must not block a repair, so a replacement that gets no volume in time falls back to the size
 * and class of the existing claims. Once the spec is corrected, claims that are still pending with the old values are
 * deleted. No data can be lost by that: only claims that the operator created empty and that were never bound qualify.
 */
import { RheaError } from "@rhea/common";
import { isNearlyFull } from "@rhea/proto";
import { quantityBytes } from "@rhea/resources";
import type { DesiredStorage } from "../../../api/index.js";
import { defined } from "../../../defined.js";
import { RESOURCES, type PersistentVolumeClaim, type Pod } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import {
  DEFAULT_CLASS,
  CREATED_EMPTY_ANNOTATION,
  EXPANDED_AT_ANNOTATION,
  REQUESTED_CLASS_ANNOTATION,
  REQUESTED_SIZE_ANNOTATION,
  buildVolumeClaim,
  claimName,
  type Component,
} from "../../../specs/index.js";
import { boundClaims, grantedSize, requestOf } from "./claim-size.js";
import { claimsOf, hasClass, volumesOf, type MemberVolume } from "../observe/member-volumes.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { attempt } from "./writer.js";

/** How long a replacement waits for a volume of the specified size and class. */
const PROVISION_TIMEOUT_MS = 180_000;
const CLAIMS = RESOURCES.persistentVolumeClaims;

type Context = Pick<ReconcileContext, "objects" | "observed" | "writer" | "reconcilerState">;

interface Member {
  readonly component: Component;
  readonly name: string;
}

/**
 * Creates a claim. If a quota or LimitRange refuses its size, it gets that of the existing claims, and is expanded like
 * them.
 */
export async function createClaim(context: Context, member: Member, wanted: MemberVolume): Promise<void> {
  const { identity, desired } = context.objects;
  const { storage, fallbackSize } = storageToRequest(context, member, wanted);
  const isOwned = desired.deletionPolicy === "Delete";
  const create = (size: string) =>
    context.writer.create(
      CLAIMS,
      buildVolumeClaim(identity, member.component, member.name, wanted.volume, { ...storage, size }, isOwned),
    );
  try {
    await create(storage.size);
  } catch (error) {
    if (RheaError.from(error).code !== "KUBE_FORBIDDEN" || fallbackSize === storage.size) throw error;
    await create(fallbackSize);
  }
  if (member.component === "pd") context.reconcilerState.discardedPdClaimCreated = undefined;
}

/**
 * Deletes unbound claims whose size or class is no longer wanted, since they cannot be edited, and the pods that wait
 * for them. A pod that waits for a deleted claim goes too: claims are created with the pod.
 *
 * @returns the members concerned, which must not be started in this reconcile, and the refused deletions
 */
export async function discardUnboundClaims(
  context: Context,
): Promise<{ readonly names: readonly string[]; readonly refused: readonly Blocked[] }> {
  const { objects, observed, writer } = context;
  const names: string[] = [];
  const refused: Blocked[] = [];
  for (const component of ["pd", "store"] as const) {
    for (const { name, initialised } of component === "pd" ? observed.pds : observed.stores) {
      const pod = objects.pods[component].get(name);
      if (initialised || pod?.spec?.nodeName !== undefined) continue;
      const claims = outdatedClaims(context, { component, name });
      if (claims.length === 0 && !awaitsMissingClaim(context, { component, name }, pod)) continue;
      names.push(name);
      if (component === "pd")
        context.reconcilerState.discardedPdClaimCreated ??= claims[0]?.metadata?.creationTimestamp;
      const discard = async () => {
        if (pod !== undefined && (await writer.remove(RESOURCES.pods, pod)) === "changed") return;
        for (const claim of claims) await writer.remove(CLAIMS, claim);
      };
      refused.push(...(await attempt(name, discard)));
    }
  }
  return { names, refused };
}

function awaitsMissingClaim({ objects }: Context, { component, name }: Member, pod: Pod | undefined): boolean {
  const scheduled = pod?.status?.conditions?.find(({ type }) => type === "PodScheduled");
  return (
    scheduled?.status === "False" &&
    claimsOf(objects, component, name).length < volumesOf(objects, component, name).length
  );
}

/**
 * Whether the operator created the claim empty and it was never bound. Any other claim may be a restore in progress.
 */
function isUnused({ metadata, spec, status }: PersistentVolumeClaim): boolean {
  const { annotations = {} } = metadata ?? {};
  const sources = [
    spec?.volumeName,
    spec?.dataSource,
    spec?.dataSourceRef,
    spec?.selector,
    annotations["pv.kubernetes.io/bind-completed"],
  ];
  return (
    status?.phase === "Pending" &&
    CREATED_EMPTY_ANNOTATION in annotations &&
    sources.every((each) => each === undefined)
  );
}

function outdatedClaims(context: Context, member: Member): readonly PersistentVolumeClaim[] {
  const { objects } = context;
  return volumesOf(objects, member.component, member.name).flatMap((wanted) => {
    const claim = objects.claims[member.component].get(claimName(member.name, wanted.volume));
    if (claim === undefined || !isUnused(claim)) return [];
    const { annotations = {} } = claim.metadata ?? {};
    const { storage, fallbackSize } = storageToRequest(context, member, wanted);
    const bytes = quantityBytes(annotations[REQUESTED_SIZE_ANNOTATION] ?? requestOf(claim));
    const isSizeWanted = [storage.size, fallbackSize].some((size) => quantityBytes(size) === bytes);
    const isClassWanted =
      storage.className === undefined
        ? [undefined, DEFAULT_CLASS].includes(annotations[REQUESTED_CLASS_ANNOTATION])
        : hasClass(claim, storage.className);
    const isAdopted = annotations[CREATED_EMPTY_ANNOTATION] !== objects.identity.uid;
    return (isSizeWanted || isAdopted) && isClassWanted ? [] : [claim];
  });
}

/** What to request now: the spec's volume, or one like the existing ones if a replacement is overdue. */
function storageToRequest(
  context: Context,
  { component, name }: Member,
  { volume, storage: specified }: MemberVolume,
): { readonly storage: DesiredStorage; readonly fallbackSize: string } {
  const { objects, observed } = context;
  const bound = boundClaims(objects, component, volume);
  const storage = { ...specified, size: grownSize(specified, bound, context) };
  const reference = bound.find((claim) => hasClass(claim, storage.className)) ?? bound[0];
  if (reference === undefined) return { storage, fallbackSize: storage.size };
  const sizes = [...bound.map(grantedSize), specified.size].sort((a, b) => quantityBytes(a) - quantityBytes(b));
  const smaller = sizes.findLast((each) => quantityBytes(each) < quantityBytes(storage.size));
  const neededBytes = component === "store" && volume === "data" ? deadStoreBytes(context) : 0;
  const size = smaller !== undefined && quantityBytes(smaller) > neededBytes ? smaller : storage.size;
  const since = awaitedSince(context, { component, name });
  const isOverdue = since !== undefined && observed.wallMs - Date.parse(since) >= PROVISION_TIMEOUT_MS;
  const className = hasClass(reference, storage.className) ? storage.className : reference.spec?.storageClassName;
  return { storage: isOverdue ? { ...storage, size, ...defined({ className }) } : storage, fallbackSize: size };
}

/**
 * A new store gets the same share of the data as the others, so it starts with the size that they have grown to. A
 * `maxSize` that was lowered or removed since then applies only if that share fits it.
 */
function grownSize(
  { size, maxSize = size }: DesiredStorage,
  bound: readonly PersistentVolumeClaim[],
  { observed }: Context,
): string {
  const largest = bound.map(grantedSize).at(-1) ?? size;
  if (quantityBytes(largest) <= quantityBytes(size)) return size;
  const totalBytes = quantityBytes(maxSize);
  const isOutgrown = (observed.view?.stores ?? []).some(
    ({ space }) =>
      space && isNearlyFull({ ...space, totalBytes, freeBytes: totalBytes - (space.totalBytes - space.freeBytes) }, 0),
  );
  const hasGrown = bound.some(({ metadata }) => metadata?.annotations?.[EXPANDED_AT_ANNOTATION] !== undefined);
  return quantityBytes(largest) < totalBytes || (hasGrown && isOutgrown) ? largest : maxSize;
}

/** The most that a dead store held, as far as PD knows. */
function deadStoreBytes({ objects, observed }: Context): number {
  const dead = (objects.object.status?.stores ?? []).filter(({ state }) => state === "Dead").map(({ name }) => name);
  return Math.max(
    0,
    ...(observed.view?.stores ?? []).map(({ name, usedBytes }) => (dead.includes(name) ? usedBytes : 0)),
  );
}

/**
 * Since when a repair has waited for this member. A new PD member has no object that outlasts its claim, so that
 * claim's time is remembered.
 */
function awaitedSince(
  { objects: { object, records, claims }, reconcilerState }: Context,
  { component, name }: Member,
): string | undefined {
  const { stores = [] } = object.status ?? {};
  if (component === "pd") {
    const created = claims.pd.get(claimName(name, "data"))?.metadata?.creationTimestamp;
    return created ?? reconcilerState.discardedPdClaimCreated;
  }
  return stores.some(({ state }) => state === "Dead") ? records.get(name)?.metadata?.creationTimestamp : undefined;
}
