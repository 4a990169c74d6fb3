/** A target that has reserved a merge may grow over its source at any time, also by a snapshot: no new peer may take that range meanwhile. */
import type { RangeIndex } from "../engine/range-index.js";
import { overlaps, type KeyRange } from "../format/descriptor.js";
import type { Region } from "../region/region.js";

/** By the order of all regions, which is made anew after each change. Each message to an unknown peer asks, and thousands may come at once. */
const reserving = new WeakMap<readonly Region[], readonly Region[]>();

/** The regions that hold a key of the range, or have reserved one. */
export function holdersAndHeirs(ranges: RangeIndex<Region>, range: KeyRange): Region[] {
  const all = ranges.sorted();
  const targets = reserving.get(all) ?? all.filter(({ bond }) => bond?.state === "reserved");
  reserving.set(all, targets);
  const heirs = targets.filter(({ bond }) => bond !== undefined && overlaps(bond.source, range));
  return [...new Set([...ranges.overlapping(range), ...heirs])];
}
