/**
 * The peers (region replicas) on one store, by region id and by key range. The engine and its background tasks share
 * one table.
 */
import type { RegionFault, RegionHandle } from "../base/api.js";
import { RangeIndex } from "../base/range-index.js";
import type { LoadCounts } from "../region/load.js";
import { createRegionHandle } from "../region/region-handle.js";
import type { Region } from "../region/region.js";
import { NO_LOAD, sumLoads } from "./summaries.js";

export class PeerTable {
  /** A destroyed peer stays here until its cleanup has finished, which keeps a new peer of its region from starting. */
  readonly regions = new Map<number, Region>();
  /** Raft groups that are in the log but have no region record, and therefore do not run. */
  readonly orphans = new Map<number, RegionFault>();
  /** Those of `regions` that hold or reserve a key range. Callers keep the two consistent. */
  readonly ranges = new RangeIndex<Region>();
  readonly #handles = new WeakMap<Region, RegionHandle>();
  #destroyedLoad = NO_LOAD;

  handle(region: Region): RegionHandle {
    return this.#handles.getOrInsertComputed(region, () => createRegionHandle(region));
  }

  /** Read and write counters since startup. They include destroyed peers, so they never decrease. */
  totals(): LoadCounts {
    return sumLoads(this.#destroyedLoad, this.regions.values());
  }

  /** Removes a destroyed peer, whose range must have been released already. */
  delete(regionId: number): void {
    this.#destroyedLoad = sumLoads(this.#destroyedLoad, [this.regions.get(regionId)]);
    this.regions.delete(regionId);
  }
}
