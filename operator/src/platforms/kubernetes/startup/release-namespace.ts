/**
 * Lets the deletion of a watched namespace finish after the operator has lost its Role there. A controller that was
 * already running finalizes objects as usual, with the rights that finalizer-binding.ts keeps. One that
 * starts later cannot fill its caches, so it can only remove the finalizers.
 */
import { RheaError } from "@rhea/common";
import { RESOURCES, keyOf, objectKey, type KubeObject, type Resource } from "../../../kube/index.js";
import { KEYSPACE_FINALIZER } from "../../../specs/index.js";
import type { ClusterControllerOptions } from "../controller.js";
import { DATA_FINALIZER } from "../data/status.js";
import { SHARED_PD_FINALIZER } from "../observe/guests-of.js";

export const FINALIZERS: readonly (readonly [Resource<KubeObject>, string])[] = [
  [RESOURCES.rheaData, DATA_FINALIZER],
  [RESOURCES.rheaKeyspaces, KEYSPACE_FINALIZER],
  [RESOURCES.rheaClusters, SHARED_PD_FINALIZER],
];

/** Does nothing unless the namespace is terminating. A failure is left to the next call. */
export async function releaseNamespace(
  { kube, logger, isLeader }: Pick<ClusterControllerOptions, "kube" | "logger" | "isLeader">,
  namespace: string,
  signal: AbortSignal,
): Promise<void> {
  try {
    const live = await kube.find(RESOURCES.namespaces, { name: namespace }, { signal });
    if (live?.metadata?.deletionTimestamp === undefined) return;
    for (const [resource, finalizer] of FINALIZERS) {
      for (const object of (await kube.list(resource, { namespace, signal })).items) {
        const { finalizers = [], resourceVersion } = object.metadata ?? {};
        if (!finalizers.includes(finalizer) || !isLeader()) continue;
        const metadata = { resourceVersion, finalizers: finalizers.filter((each) => each !== finalizer) };
        await kube.mergePatch(resource, keyOf(object), { metadata }, { signal });
        const consequence = "whatever it had in a cluster of another namespace stays there";
        logger.log("warn", `${resource.kind} ${objectKey(object)} goes with its namespace: ${consequence}`);
      }
    }
  } catch (thrown) {
    if (signal.aborted) throw thrown;
    logger.log("debug", `namespace ${namespace} is not released`, { error: RheaError.from(thrown).message });
  }
}
