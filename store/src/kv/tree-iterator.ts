import { isInRange, type OrderedMap } from "@rhea/common";
import type { KvEntry, KvIterator, KvRange } from "./engine.js";

/** Scans an ordered map, which must not change meanwhile. */
export function iterateTree<V>(tree: OrderedMap<V>, range: KvRange, toBuffer: (value: V) => Buffer): KvIterator {
  const { start, end } = range;
  // The last argument of `entriesReversed` skips `end` itself, which is out of range and would end the scan at once.
  const entries =
    range.reverse === true
      ? tree.entriesReversed(end === "" ? undefined : end, undefined, true)
      : tree.entries(start === "" ? undefined : start);
  let isDone = false;
  return {
    next: async (max) => {
      const rows: KvEntry[] = [];
      while (!isDone && rows.length < max) {
        const item = entries.next();
        if (item.done === true || !isInRange(item.value[0], start, end)) isDone = true;
        else rows.push({ key: item.value[0], value: toBuffer(item.value[1]) });
      }
      return rows;
    },
    close: async () => {
      isDone = true;
    },
  };
}
