/**
 * Finds the regions that block a new peer's range. A merge target blocks its source's range too, because it may grow
 * over it at any time, even by a snapshot.
 */
import { overlaps, type KeyRange } from "@rhea/common";
import type { RangeIndex } from "../../base/range-index.js";
import type { Region } from "../region.js";

/**
 * Cached by the sorted region list, which is rebuilt after each change. Thousands of messages for unknown peers may
 * arrive at once.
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
