/** What becomes of a store whose process has begun anew under another id. */
import type { StoreIntent } from "../cluster/index.js";

/** Who asked for the drain of a store that began anew. */
export const DRAIN_ORIGIN = "store";

/** It counts as lost and drains. `drainTotal`: regions that have a peer on it. */
export function leftBehind(drainTotal: number): StoreIntent {
  const diskLostReason = "its process found that its disk is an older image";
  return { diskLost: true, diskLostReason, lifecycle: "draining", drainTotal, drainOrigin: DRAIN_ORIGIN };
}
