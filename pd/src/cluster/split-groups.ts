/**
 * Tracks recently split key ranges for the scatter scheduler. The regions of such a range (a split group) start on the
 * same stores, and tend to be hot together.
 */
import { isInKeyspaceRange } from "./keyspaces.js";
import type { KeyRange } from "./pins.js";
import { rangeCovers, rangesOverlap } from "./region.js";

/** Further splits within this time of a range's first split join its group. */
const GROUP_MS = 600_000;
const MAX_GROUPS = 256;

export interface SplitGroup extends KeyRange {
  readonly firstSplitMs: number;
  lastSplitMs: number;
  /** Set by the scatter scheduler when it has no more to do; cleared by the next split. */
  isScattered: boolean;
}

/** Read access to {@link SplitGroupTable}. */
export interface SplitGroupsView {
  /**
   * The groups that are not scattered yet, and have split within GROUP_MS. They are the table's own objects, on which
   * the scheduler sets `isScattered`.
   */
  pending(nowMs: number): readonly SplitGroup[];
}

/** In memory only: after a PD leader change, ordinary balancing takes over. */
export class SplitGroupTable implements SplitGroupsView {
  #splitGroups: SplitGroup[] = [];

  pending(nowMs: number): readonly SplitGroup[] {
    return this.#splitGroups.filter(({ isScattered, lastSplitMs }) => !isScattered && nowMs - lastSplitMs < GROUP_MS);
  }

  /**
   * Records a split if `newer` is a proper subrange of `older`. This detects every split, whichever of its regions
   * reports first. Splits in the range reserved for keyspaces are ignored.
   */
  record(older: KeyRange, newer: KeyRange, nowMs: number): void {
    if (!rangeCovers(older, newer) || rangeCovers(newer, older)) return;
    // Keyspaces (virtual etcd clusters) have their own balancers, which should not wait for empty regions to be
    // scattered.
    const newBoundary = newer.startKey === older.startKey ? newer.endKey : newer.startKey;
    if (isInKeyspaceRange(newBoundary)) return;
    const known = this.#splitGroups.find((group) => rangeCovers(group, older) && nowMs - group.firstSplitMs < GROUP_MS);
    if (known !== undefined) {
      known.lastSplitMs = nowMs;
      known.isScattered = false;
      return;
    }
    const { startKey, endKey } = older;
    this.#splitGroups = this.#splitGroups.filter((group) => !rangesOverlap(group, older)).slice(1 - MAX_GROUPS);
    this.#splitGroups.push({ startKey, endKey, firstSplitMs: nowMs, lastSplitMs: nowMs, isScattered: false });
  }
}
