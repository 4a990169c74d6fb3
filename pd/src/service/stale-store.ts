/**
 * State changes for the old id of a store that found its disk rolled back or damaged, and reinitialized under a new id.
 */
import type { DesiredStoreState, StoreView } from "../cluster/index.js";

/** The origin recorded for such a store's drain. It is persisted and compared later, so the text must not change. */
export const DRAIN_ORIGIN = "store";

/** It counts as lost and drains. `drainTotal`: regions that have a peer on it. */
export function retireStaleStore(drainTotal: number): DesiredStoreState {
  const diskLostReason = "its process found that its disk is stale or damaged";
  return { diskLost: true, diskLostReason, lifecycle: "draining", drainTotal, drainOrigin: DRAIN_ORIGIN };
}

/**
 * Reverts {@link retireStaleStore} when the store returns with its current disk after all. Undefined if there is
 * nothing to revert.
 */
export function undoRetirement({ drainOrigin, lifecycle }: StoreView): DesiredStoreState | undefined {
  if (drainOrigin !== DRAIN_ORIGIN || lifecycle !== "draining") return undefined;
  return { diskLost: false, diskLostReason: "", lifecycle: "up", drainTotal: 0, drainOrigin: "" };
}
