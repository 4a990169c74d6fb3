/** Reads a state of the engine without the rows that range tombstones hide. */
import { subtractRanges, type KeyRange } from "@rhea/common";
import type { KvEntry, KvIterator, KvRange, KvView } from "../kv/engine.js";
import { hidesKey, hidesRow, writtenParts, type Tombstone, type TombstoneSet } from "./tombstone-set.js";

/** A scan skips at most this many ranges, each at the cost of an iterator. It reads and filters the others. */
const MAX_SKIPS = 32;
/** Rows read at a time while all are hidden. */
const SLICE_ROWS = 512;

export function getVisible(view: KvView, tombstones: TombstoneSet, key: string): Buffer | undefined {
  const tombstone = tombstones.covering(key);
  if (tombstone === undefined) return view.get(key);
  const row = hidesKey(tombstone, key) ? undefined : view.get(key);
  return row === undefined || hidesRow(tombstone, key, row) ? undefined : row;
}

/** `pause` is awaited after each slice that had only hidden rows. */
export function iterateVisible(
  view: KvView,
  tombstones: TombstoneSet,
  range: KvRange,
  pause: () => Promise<void>,
): KvIterator {
  if (tombstones.overlapping(range).length === 0) return view.iterate(range);
  // All are opened now, so that they show the same state.
  const iterators = partsToRead(tombstones, range).map((part) => view.iterate({ ...range, ...part }));
  const isVisible = ({ key, value }: KvEntry): boolean => {
    const tombstone = tombstones.covering(key);
    return tombstone === undefined || !hidesRow(tombstone, key, value);
  };
  let at = 0;
  let visible: KvEntry[] = [];
  return {
    next: async (max) => {
      for (let wanted = max; visible.length === 0;) {
        const rows = await iterators[at]?.next(wanted);
        if (rows === undefined) break;
        visible =
          range.withHidden === true
            ? rows.map((row) => (isVisible(row) ? row : { ...row, isHidden: true }))
            : rows.filter(isVisible);
        if (rows.length === 0) at++;
        else if (visible.length === 0) {
          wanted = SLICE_ROWS;
          await pause();
        }
      }
      return visible.splice(0, max);
    },
    close: async () => {
      await Promise.all(iterators.map((iterator) => iterator.close()));
    },
  };
}

/** The parts of a range that a scan reads from the engine, in the scan's direction. */
export function partsToRead(tombstones: TombstoneSet, range: KvRange): KeyRange[] {
  const inOrder = <T>(items: T[]): T[] => (range.reverse === true ? items.reverse() : items);
  const unwrittenParts = (tombstone: Tombstone) => inOrder(subtractRanges(tombstone, writtenParts(tombstone)));
  const skipped = inOrder(tombstones.within(range)).slice(0, MAX_SKIPS).flatMap(unwrittenParts);
  return inOrder(subtractRanges(range, skipped.slice(0, MAX_SKIPS)));
}
