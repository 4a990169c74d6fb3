/**
 * Flow control across groups: the inflight append bytes to each store. The core shrinks a follower's window by what
 * other groups have in flight to its store.
 */
import type { SharedLoad } from "../../core/types.js";

/** One counter per store. The cores keep references to them and update them, so a counter is never replaced. */
export class StoreLoads {
  readonly #loads = new Map<number, SharedLoad>();

  of(storeId: number): SharedLoad {
    return this.#loads.getOrInsertComputed(storeId, () => ({ bytes: 0 }));
  }
}
