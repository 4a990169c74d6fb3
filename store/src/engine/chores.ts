/** Which regions the store's work of every second has to look at, so that idle ones cost nothing. */
import type { Extent } from "../region/load.js";
import type { Region } from "../region/region.js";

/** A region stays on the list while it has sessions, rows that expire or a size to measure, and comes back when anything of it changes. */
export class Chores {
  readonly #regions = new Set<Region>();
  #limit: Extent | undefined;

  add(region: Region): void {
    this.#regions.add(region);
  }

  /** The regions to look at now. `limit`: the size at which regions split; a new one concerns `all`. */
  take(limit: Extent | undefined, all: Iterable<Region>): Region[] {
    if (limit?.bytes !== this.#limit?.bytes || limit?.keys !== this.#limit?.keys)
      for (const region of all) this.#regions.add(region);
    this.#limit = limit;
    const taken = [...this.#regions].filter(({ state }) => state !== "destroyed");
    this.#regions.clear();
    for (const region of taken) {
      const { sessions, expiries, load } = region;
      const isPending = expiries.earliest !== undefined || load.isDue(limit);
      if (sessions.bytes > 0 || (isPending && region.isLeader)) this.#regions.add(region);
    }
    return taken;
  }
}
