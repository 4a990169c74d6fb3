/**
 * What `deletionPolicy: Retain` keeps: the claims, and the Secrets of the CA and the users, so that clients' files
 * still open the retained data. These objects have no owner reference, which protects them from any kind of cascade.
 */
import { RESOURCES, type KubeObject, type Resource, type Secret } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import {
  CLUSTER_KEY_ANNOTATION,
  caSecretName,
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
  caches: Pick<Caches, "secrets">,
  objects: ClusterObjects,
  writer: Pick<Writer, "patch">,
): Promise<{ readonly isChanged: boolean; readonly refused: readonly Blocked[] }> {
  const patches = ownerPatches(objects, retainableSecrets(caches, objects));
  const refused: Blocked[] = [];
  for (const [resource, object, metadata] of patches)
    refused.push(...(await attempt(object.metadata?.name ?? "", () => writer.patch(resource, object, { metadata }))));
  return { isChanged: refused.length < patches.length, refused };
}

function ownerPatches(objects: ClusterObjects, secrets: readonly Secret[]): readonly Patch[] {
  const { claims, desired, identity, object } = objects;
  const otherOwners = ({ metadata }: KubeObject) =>
    (metadata?.ownerReferences ?? []).filter(({ uid }) => uid !== identity.uid);
  if (desired.deletionPolicy === "Retain") {
    const release = (resource: Resource<KubeObject>, all: readonly KubeObject[], more: object = {}) =>
      all
        .filter((each) => isOwned(objects, each))
        .map((each): Patch => [resource, each, { ownerReferences: otherOwners(each), ...more }]);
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

function isOwned({ identity }: ClusterObjects, { metadata }: KubeObject): boolean {
  return metadata?.ownerReferences?.some(({ uid }) => uid === identity.uid) === true;
}
