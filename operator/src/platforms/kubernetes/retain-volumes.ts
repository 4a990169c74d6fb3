import { RESOURCES } from "../../kube/index.js";
import type { Blocked } from "../../plan/index.js";
import type { ClusterObjects } from "./cluster-objects.js";
import { attempt, type Writer } from "./writer.js";

/**
 * Removes the RheaCluster's owner reference from its claims if `deletionPolicy` is Retain, so that they survive its deletion. Every reconcile does this
 * first, in every mode.
 *
 * @returns the rejected writes, and whether any claim changed, in which case the caller requeues
 */
export async function retainVolumes(
  { claims, desired, identity }: ClusterObjects,
  writer: Pick<Writer, "patch">,
): Promise<{ readonly isChanged: boolean; readonly refused: readonly Blocked[] }> {
  if (desired.deletionPolicy !== "Retain") return { isChanged: false, refused: [] };
  const owned = [...claims.pd.values(), ...claims.store.values()].filter(
    ({ metadata }) => metadata?.ownerReferences?.some(({ uid }) => uid === identity.uid) === true,
  );
  const refused: Blocked[] = [];
  for (const claim of owned) {
    const { name = "", ownerReferences: owners } = claim.metadata ?? {};
    const ownerReferences = owners?.filter(({ uid }) => uid !== identity.uid);
    const change = { metadata: { ownerReferences } };
    refused.push(...(await attempt(name, () => writer.patch(RESOURCES.persistentVolumeClaims, claim, change))));
  }
  return { isChanged: refused.length < owned.length, refused };
}
