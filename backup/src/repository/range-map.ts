/**
 * Maps each key range to its archived blocks, by replaying the manifests of a backup chain (a base backup and its
 * increments).
 *
 * For example, with a split at "m" after the first increment:
 *
 *     manifest      update                 map afterwards
 *     base          [a, z) full copy C1    [a, z): C1
 *     increment 1   [a, z) changes D1      [a, z): C1 D1
 *     increment 2   [m, z) changes D2      [a, m): C1 D1   [m, z): C1 D1 D2
 *     increment 3   [a, m) full copy C2    [a, m): C2      [m, z): C1 D1 D2
 *
 * Restoring [m, z) reads C1, D1 and D2 in that order, and skips their rows below "m".
 */
import { coversRange, firstWhere, overlaps, type KeyRange } from "@rhea/common";
import type { RangeState } from "../cut/cut.js";
import { corruptObject } from "../objects/object-header.js";
import { byStart, describeRange, endsAfter } from "../cut/key-ranges.js";
import type { Manifest } from "./manifest.js";
import type { BlockRef, PointRange } from "./restore-point.js";

/** A linked list, newest first, so that appending and splitting copy nothing. */
interface Change {
  readonly block: BlockRef;
  readonly previous: Change | undefined;
}

interface ArchivedRange extends RangeState {
  readonly copy: readonly BlockRef[];
  readonly lastChange: Change | undefined;
}

export function rangeState({ start, end, revision, regionTimeMs, sequenceFloor }: RangeState): RangeState {
  return { start, end, revision, regionTimeMs, sequenceFloor };
}

export class RangeMap {
  /** Invariant: in key order, without overlaps. */
  readonly #ranges: ArchivedRange[] = [];
  readonly #keepsChanges: boolean;
  /** The change blocks of all applied manifests. */
  changeCount = 0;

  /**
   * Without `keepsChanges`, a range remembers only its last change, and memory does not grow with the chain. That
   * suffices to plan a backup and to check coverage, but the blocks of `pointRanges` are then incomplete.
   */
  constructor({ keepsChanges }: { readonly keepsChanges: boolean }) {
    this.#keepsChanges = keepsChanges;
  }

  /** The archived range that contains all of `range`. */
  containing({ start, end }: KeyRange): ArchivedRange | undefined {
    const found = this.#ranges[firstWhere(this.#ranges, (each) => endsAfter(each, start))];
    return found !== undefined && coversRange(found, start, end) ? found : undefined;
  }

  apply({ updates, entry }: Pick<Manifest, "updates" | "entry">): void {
    for (const update of updates) {
      const before = update.isFullCopy ? { copy: update.blocks, lastChange: undefined } : this.containing(update);
      if (before === undefined)
        throw corruptObject(entry.name, `changes ${describeRange(update)}, which has no full copy`);
      let { lastChange } = before;
      for (const block of update.isFullCopy ? [] : update.blocks) {
        lastChange = { block, previous: this.#keepsChanges ? lastChange : undefined };
        this.changeCount++;
      }
      const { start, end, revision, regionTimeMs, sequenceFloor } = update;
      this.#set({ start, end, revision, regionTimeMs, sequenceFloor, copy: before.copy, lastChange });
    }
  }

  /**
   * The ranges of the point of `manifest`, which was applied last. Throws CORRUPTION unless they and its gaps cover all
   * keys.
   */
  pointRanges({ gaps, entry }: Manifest): PointRange[] {
    const ranges = this.#ranges.filter((range) => {
      const gap = gaps[firstWhere(gaps, (each) => endsAfter(each, range.start))];
      return gap === undefined || !overlaps(gap, range);
    });
    const all = [...ranges, ...gaps].sort(byStart);
    if (all[0]?.start !== "" || all.some(({ end }, at) => end !== (all[at + 1]?.start ?? "")))
      throw corruptObject(entry.name, "does not cover the key space");
    return ranges.map((range) => {
      const changes: BlockRef[] = [];
      for (let change = range.lastChange; change !== undefined; change = change.previous) changes.push(change.block);
      return { ...rangeState(range), blocks: range.copy.concat(changes.reverse()), copyBlockCount: range.copy.length };
    });
  }

  #set(range: ArchivedRange): void {
    const from = firstWhere(this.#ranges, (each) => endsAfter(each, range.start));
    const to = firstWhere(this.#ranges, (each) => !endsAfter(range, each.start));
    const [first, last] = [this.#ranges[from], this.#ranges[to - 1]];
    const pieces = [range];
    if (first !== undefined && first.start < range.start) pieces.unshift({ ...first, end: range.start });
    if (last !== undefined && range.end !== "" && endsAfter(last, range.end))
      pieces.push({ ...last, start: range.end });
    this.#ranges.splice(from, to - from, ...pieces);
  }
}
