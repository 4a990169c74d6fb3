/** What becomes of a store whose process has begun anew under another id. */
import type { StoreIntent, StoreView } from "../cluster/index.js";

/** Who asked for the drain of a store that began anew. */
export const DRAIN_ORIGIN = "store";

/** It counts as lost and drains. `drainTotal`: regions that have a peer on it. */
export function leftBehind(drainTotal: number): StoreIntent {
  const diskLostReason = "its process found that its disk is stale";
  return { diskLost: true, diskLostReason, lifecycle: "draining", drainTotal, drainOrigin: DRAIN_ORIGIN };
}

/** What was decided by {@link leftBehind} and is taken back when the store comes with its newest disk after all; undefined if nothing was. */
export function takeBack({ drainOrigin, lifecycle }: StoreView): StoreIntent | undefined {
  if (drainOrigin !== DRAIN_ORIGIN || lifecycle !== "draining") return undefined;
  return { diskLost: false, diskLostReason: "", lifecycle: "up", drainTotal: 0, drainOrigin: "" };
}
