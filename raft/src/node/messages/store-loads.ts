/** What the groups led here have on their way to each other store together: the core narrows each one's window by what the others have. */
import type { SharedLoad } from "../../core/types.js";

/** One load per store. */
export class StoreLoads {
  readonly #loads = new Map<number, SharedLoad>();

  of(storeId: number): SharedLoad {
    let load = this.#loads.get(storeId);
    if (load === undefined) this.#loads.set(storeId, (load = { bytes: 0 }));
    return load;
  }
}
