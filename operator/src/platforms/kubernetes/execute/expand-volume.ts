import { RheaError } from "@rhea/common";
import { RESOURCES } from "../../../kube/index.js";
import { EXPANDED_AT_ANNOTATION, EXPANDED_TO_ANNOTATION, claimName } from "../../../specs/index.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { formatTime } from "../times.js";
import { isRejection } from "./refusals.js";

/**
 * Raises the request of a store's data claim, and remembers a refusal for the planner.
 *
 * @throws {RheaError} the API server's error
 */
export async function expandVolume(
  {
    objects,
    writer,
    reconcilerState,
    times,
  }: Pick<ReconcileContext, "objects" | "writer" | "reconcilerState" | "times">,
  { name, size }: { readonly name: string; readonly size: string },
): Promise<void> {
  const claim = objects.claims.store.get(claimName(name, "data"));
  if (claim === undefined) return;
  try {
    await writer.patch(RESOURCES.persistentVolumeClaims, claim, {
      metadata: { annotations: { [EXPANDED_AT_ANNOTATION]: formatTime(times.wallMs), [EXPANDED_TO_ANNOTATION]: size } },
      spec: { resources: { requests: { storage: size } } },
    });
    reconcilerState.refusedExpansions.delete(name);
  } catch (thrown) {
    const error = RheaError.from(thrown);
    if (isRejection(error))
      reconcilerState.refusedExpansions.set(name, { kind: "refused", why: error.message, atMs: times.nowMs });
    throw thrown;
  }
}
