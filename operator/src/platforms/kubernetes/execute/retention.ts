/**
 * What `deletionPolicy: Retain` keeps: the claims, and the Secrets of the CA and the users, so that clients' files
 * still open the retained data. These objects have no owner reference, which protects them from any kind of cascade.
 * What a shared PD needs is also owned by its guests, because a foreground deletion of the host ignores its finalizer.
 */
import { RESOURCES, type InformerView, type KubeObject, type Resource, type Secret } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import {
  CLUSTER_KEY_ANNOTATION,
  CLUSTER_LABEL,
  COMPONENT_LABEL,
  caSecretName,
  guestOwner,
  isGuestOwner,
  ownedBy,
  retainedSecretAnnotations,
  userSecretName,
} from "../../../specs/index.js";
import { isForeign, isOwnedByPredecessor, type ClusterObjects } from "../observe/cluster-objects.js";
import type { Caches } from "../deps.js";
import { attempt, type Writer } from "./writer.js";

type Patch = readonly [resource: Resource<KubeObject>, object: KubeObject, metadata: object];

/**
 * Brings owner references in line with `deletionPolicy`. Every reconcile does this first, and removes them in every
 * mode. Claims get theirs in sync-members.ts.
 *
 * @returns the rejected writes, and whether any object changed, in which case the caller requeues
 */
export async function syncRetention(
  caches: Caches,
  objects: ClusterObjects,
  writer: Pick<Writer, "patch">,
): Promise<{ readonly isChanged: boolean; readonly refused: readonly Blocked[] }> {
  const own = ownerPatches(objects, retainableSecrets(caches, objects));
  const patches = [
    ...own,
    ...guestPatches(caches, objects).filter(([, one]) => !own.some(([, other]) => other === one)),
  ];
  const refused: Blocked[] = [];
  for (const [resource, object, metadata] of patches)
    refused.push(...(await attempt(object.metadata?.name ?? "", () => writer.patch(resource, object, { metadata }))));
  return { isChanged: refused.length < patches.length, refused };
}

function ownerPatches(objects: ClusterObjects, secrets: readonly Secret[]): readonly Patch[] {
  const { claims, desired, identity, object } = objects;
  const otherOwners = ({ metadata }: KubeObject) =>
    (metadata?.ownerReferences ?? []).filter((owner) => owner.uid !== identity.uid && !isGuestOwner(owner));
  const release = (resource: Resource<KubeObject>, all: readonly KubeObject[], more: object = {}) =>
    all
      .filter((each) => isOwned(objects, each))
      .map((each): Patch => [resource, each, { ownerReferences: otherOwners(each), ...more }]);
  if (desired.deletionPolicy === "Retain" || isOrphaning(objects)) {
    return [
      ...release(RESOURCES.persistentVolumeClaims, [...claims.pd.values(), ...claims.store.values()]),
      ...release(RESOURCES.secrets, secrets, { annotations: retainedSecretAnnotations(identity) }),
    ];
  }
  if (desired.mode !== "Reconcile" || object.metadata?.deletionTimestamp !== undefined) return [];
  return secrets
    .filter((each) => !isOwned(objects, each))
    .map((each) => [RESOURCES.secrets, each, { ownerReferences: [...otherOwners(each), ...ownedBy(identity)] }]);
}

/**
 * Whether the cluster was deleted with `--cascade=orphan`. After any other cascade, a store's claim is owned or gone.
 */
function isOrphaning(objects: ClusterObjects): boolean {
  const isOrphan = (claim: KubeObject) => claim.metadata?.deletionTimestamp === undefined && !isOwned(objects, claim);
  return objects.object.metadata?.deletionTimestamp !== undefined && [...objects.claims.store.values()].some(isOrphan);
}

/** Adds the guests as owners. Garbage collection removes the reference of a deleted guest. */
function guestPatches(caches: Caches, objects: ClusterObjects): readonly Patch[] {
  const { identity, guests } = objects;
  if (guests.length === 0) return [];
  const owners = guests.map(({ metadata: { name = "", uid = "" } = {} }) => guestOwner({ name, uid }));
  const isOfPd = ({ metadata: { namespace, labels = {}, deletionTimestamp } = {} }: KubeObject) =>
    namespace === identity.namespace &&
    labels[CLUSTER_LABEL] === identity.name &&
    (labels[COMPONENT_LABEL] ?? "pd") === "pd" &&
    deletionTimestamp === undefined;
  const { pods, persistentvolumeclaims, services, secrets, poddisruptionbudgets, networkpolicies } = caches;
  return [pods, persistentvolumeclaims, services, secrets, poddisruptionbudgets, networkpolicies].flatMap(
    ({ resource, store }: InformerView<KubeObject>) =>
      [...store.values()]
        .filter((each) => isOfPd(each) && isOwned(objects, each))
        .flatMap((each): Patch[] => {
          const present = each.metadata?.ownerReferences ?? [];
          const missing = owners.filter(({ uid }) => !present.some((owner) => owner.uid === uid));
          return missing.length === 0 ? [] : [[resource, each, { ownerReferences: [...present, ...missing] }]];
        }),
  );
}

/** The cluster's Secrets of its CA and its users, including those that a predecessor has retained. */
export function retainableSecrets({ secrets }: Pick<Caches, "secrets">, objects: ClusterObjects): Secret[] {
  const { key, identity } = objects;
  const isRetained = (secret: Secret) =>
    secret.metadata?.annotations?.[CLUSTER_KEY_ANNOTATION] === key &&
    !isForeign(secret, identity.name) &&
    !isOwnedByPredecessor(secret, identity.uid);
  return [...secrets.store.values()].filter(
    (secret) => isRetainable(objects, secret) && (isOwned(objects, secret) || isRetained(secret)),
  );
}

/** Returns a newly built Secret without its owner reference, if it is to be retained. */
export function withRetention(objects: ClusterObjects, secret: Secret): Secret {
  if (objects.desired.deletionPolicy !== "Retain" || !isRetainable(objects, secret)) return secret;
  const { ownerReferences: _owners, ...metadata } = secret.metadata ?? {};
  const annotations = { ...metadata.annotations, ...retainedSecretAnnotations(objects.identity) };
  return { ...secret, metadata: { ...metadata, annotations } };
}

function isRetainable({ identity }: ClusterObjects, { metadata: { name = "", namespace } = {} }: Secret): boolean {
  if (namespace !== identity.namespace) return false;
  return name === caSecretName(identity) || name.startsWith(userSecretName(identity, ""));
}

/** A foreground deletion of a host leaves only the references of its guests. */
function isOwned({ identity }: ClusterObjects, { metadata }: KubeObject): boolean {
  const isOurs = metadata?.labels?.[CLUSTER_LABEL] === identity.name;
  return (
    metadata?.ownerReferences?.some((owner) => owner.uid === identity.uid || (isOurs && isGuestOwner(owner))) === true
  );
}
