/** The key ranges that were split of late. The regions in one such range are a family: they begin on the same stores, and tend to be busy together. */
import { isAmongKeyspaces } from "./keyspaces.js";
import type { KeyRange } from "./pins.js";
import { rangeCovers, rangesOverlap } from "./region.js";

/** Further splits in a range within this time of the first add to its family, ms. */
const FAMILY_MS = 600_000;
const FAMILIES_KEPT = 256;

export interface Family extends KeyRange {
  readonly firstSplitMs: number;
  lastSplitMs: number;
  /** Set by the scatter scheduler when it has no more to do; cleared by the next split. */
  isScattered: boolean;
}

/** Read access to {@link FamilyTable}. */
export interface FamiliesView {
  /** The families that wait to be scattered. */
  open(nowMs: number): readonly Family[];
}

/** Lives in the memory of PD's leader: what the next one does not know of is left to balancing. */
export class FamilyTable implements FamiliesView {
  #families: Family[] = [];

  open(nowMs: number): readonly Family[] {
    return this.#families.filter(({ isScattered, lastSplitMs }) => !isScattered && nowMs - lastSplitMs < FAMILY_MS);
  }

  /** Notes a split if `newer` is a part of `older`: whoever asked for it, and whichever piece reports first. */
  note(older: KeyRange, newer: KeyRange, nowMs: number): void {
    if (!rangeCovers(older, newer) || rangeCovers(newer, older)) return;
    // Keyspaces have balancers of their own, which would have to wait for the scattering of empty gaps.
    const newBorder = newer.startKey === older.startKey ? newer.endKey : newer.startKey;
    if (isAmongKeyspaces(newBorder)) return;
    const known = this.#families.find(
      (family) => rangeCovers(family, older) && nowMs - family.firstSplitMs < FAMILY_MS,
    );
    if (known !== undefined) {
      known.lastSplitMs = nowMs;
      known.isScattered = false;
      return;
    }
    const { startKey, endKey } = older;
    this.#families = this.#families.filter((family) => !rangesOverlap(family, older)).slice(1 - FAMILIES_KEPT);
    this.#families.push({ startKey, endKey, firstSplitMs: nowMs, lastSplitMs: nowMs, isScattered: false });
  }
}
