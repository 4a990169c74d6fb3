/**
 * Finds the regions that block a new peer's range. A merge target blocks its source's range too, because it may grow
 * over it at any time, even by a snapshot.
 */
import { overlaps, type KeyRange } from "@rhea/common";
import type { RangeIndex } from "../../base/range-index.js";
import type { Region } from "../region.js";

/**
 * Cached by the sorted region list, because thousands of messages for unknown peers may arrive at once. A change of
 * merge state must therefore call `RangeIndex.touch`, which has that list rebuilt.
 */
const reserving = new WeakMap<readonly Region[], readonly Region[]>();

/** The regions that hold a key of the range, or have reserved one. */
export function ownersAndMergeTargets(ranges: RangeIndex<Region>, range: KeyRange): Region[] {
  const all = ranges.sorted();
  const targets = reserving.get(all) ?? all.filter(({ mergeState }) => mergeState?.state === "reserved");
  reserving.set(all, targets);
  const successors = targets.filter(({ mergeState }) => mergeState !== undefined && overlaps(mergeState.source, range));
  return [...new Set([...ranges.overlapping(range), ...successors])];
}
