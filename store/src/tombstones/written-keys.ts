/**
 * Lets reads skip the parts of a deleted range that were not written again. A key outside this set is hidden without
 * reading its row, so every key must be added before the engine has its new row. A false positive only costs a read.
 */
import { firstWhere, type KeyRange } from "@rhea/common";

/** A scan opens an iterator for each range. */
const MAX_RANGES = 16;

/** A superset of the keys written under a tombstone since it was created, in constant space. It only grows. */
export class WrittenKeys {
  readonly #ranges: { start: string; end: string }[] = [];

  /** Disjoint and in order. */
  get ranges(): readonly KeyRange[] {
    return this.#ranges;
  }

  mayHave(key: string): boolean {
    const range = this.#ranges[this.#indexOf(key)];
    return range !== undefined && range.start <= key;
  }

  add(key: string): void {
    const at = this.#indexOf(key);
    const [before, after] = [this.#ranges[at - 1], this.#ranges[at]];
    if (after !== undefined && after.start <= key) return;
    if (this.#ranges.length < MAX_RANGES) this.#ranges.splice(at, 0, { start: key, end: `${key}\0` });
    else if (before !== undefined) before.end = `${key}\0`;
    else if (after !== undefined) after.start = key;
  }

  #indexOf(key: string): number {
    return firstWhere(this.#ranges, ({ end }) => end > key);
  }
}
