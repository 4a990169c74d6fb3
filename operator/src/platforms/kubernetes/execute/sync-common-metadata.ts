/**
 * Brings a change of `spec.commonMetadata` to the objects that are not compared in every reconcile: the Secrets of
 * certificates, which are written when they are issued, and the NetworkPolicy of a backup job that has ended.
 */
import { RheaError } from "@rhea/common";
import { RESOURCES, type KubeObject, type Resource } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import { CLUSTER_KEY_ANNOTATION, PRUNE_PROTECTION, metadataPatch, withUserMetadata } from "../../../specs/index.js";
import { isForeign, isOwnedByPredecessor, type ClusterObjects } from "../observe/cluster-objects.js";
import type { Caches } from "../deps.js";
import { attempt, type Writer } from "./writer.js";

/** Returns the rejected writes. */
export async function syncCommonMetadata(
  { secrets, networkpolicies }: Pick<Caches, "secrets" | "networkpolicies">,
  objects: ClusterObjects,
  writer: Writer,
): Promise<readonly Blocked[]> {
  const refused: Blocked[] = [];
  const sync = async (resource: Resource<KubeObject>, all: Iterable<KubeObject>) => {
    for (const live of all) {
      const metadata = patchOf(objects, live);
      if (metadata === undefined) continue;
      const write = () => writer.patch(resource, live, { metadata }).catch(ignoreOutdated);
      refused.push(...(await attempt(live.metadata?.name ?? "", write)));
    }
  };
  await sync(RESOURCES.secrets, secrets.store.values());
  await sync(RESOURCES.networkPolicies, networkpolicies.store.values());
  return refused;
}

function patchOf({ identity, desired }: ClusterObjects, live: KubeObject): object | undefined {
  const { namespace, annotations = {} } = live.metadata ?? {};
  if (namespace !== identity.namespace || isForeign(live, identity.name) || isOwnedByPredecessor(live, identity.uid))
    return undefined;
  const isRetained = desired.deletionPolicy === "Retain" && CLUSTER_KEY_ANNOTATION in annotations;
  const own = isRetained ? { annotations: PRUNE_PROTECTION } : {};
  return metadataPatch(withUserMetadata(own, identity.commonMetadata), live.metadata);
}

/** This reconcile may have just rewritten or deleted the object. The next one compares it again. */
function ignoreOutdated(error: unknown): void {
  const { code } = RheaError.from(error);
  if (code !== "KUBE_CONFLICT" && code !== "KUBE_NOT_FOUND") throw error;
}
