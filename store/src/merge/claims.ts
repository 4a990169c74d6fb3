/** A target that has reserved a merge may grow over its source at any time, also by a snapshot: no new peer may take that range meanwhile. */
import type { RangeIndex } from "../engine/range-index.js";
import { overlaps, type KeyRange } from "../format/descriptor.js";
import type { Region } from "../region/region.js";

/** The regions that hold a key of the range, or have reserved one. */
export function holdersAndHeirs(ranges: RangeIndex<Region>, range: KeyRange): Region[] {
  return ranges
    .sorted()
    .filter(
      ({ descriptor, bond }) =>
        overlaps(descriptor, range) || (bond?.state === "reserved" && overlaps(bond.source, range)),
    );
}
