import { RESOURCES } from "../../../kube/index.js";
import type { Observed } from "../../../plan/index.js";
import { claimName, labelsOf, type Component } from "../../../specs/index.js";
import { isForeignClaim, type ClusterObjects } from "../observe/cluster-objects.js";
import type { PlatformDeps } from "../deps.js";
import { volumesOf } from "../observe/member-volumes.js";
import { isSubset } from "../subset.js";
import type { Writer } from "./writer.js";

/**
 * Checks with the API server that claims missing from the cache are really gone, before the plan treats them as lost
 * disks. The cache selects by label, so a claim may only have lost its labels, which this restores.
 *
 * @returns whether a claim was found; the caller must then discard its plan and requeue
 */
export async function relabelUncachedClaims(
  { kube }: Pick<PlatformDeps, "kube">,
  objects: ClusterObjects,
  observed: Observed,
  writer: Writer,
): Promise<boolean> {
  const { identity, claims } = objects;
  let isFound = false;
  for (const component of ["pd", "store"] as const satisfies readonly Component[]) {
    const served = (component === "pd" ? observed.pds : observed.stores).filter(({ initialised }) => initialised);
    for (const { name } of served) {
      const absent = volumesOf(objects, component, name).filter(
        ({ volume }) => !claims[component].has(claimName(name, volume)),
      );
      for (const { volume } of absent) {
        const key = { namespace: identity.namespace, name: claimName(name, volume) };
        const live = await kube.find(RESOURCES.persistentVolumeClaims, key);
        if (live === undefined || isForeignClaim(live, identity.name)) continue;
        const labels = labelsOf(identity, component, name);
        if (!isSubset(labels, live.metadata?.labels))
          await writer.patch(RESOURCES.persistentVolumeClaims, live, { metadata: { labels } });
        isFound = true;
      }
    }
  }
  return isFound;
}
