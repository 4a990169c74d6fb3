import { InvariantError, coversRange, firstWhere, isInRange, type KeyRange } from "@rhea/common";

export const ALL_KEYS: readonly KeyRange[] = [{ start: "", end: "" }];
/** Sorts before all engine keys, so compacting it only flushes the memtable. */
export const NO_KEYS: KeyRange = { start: "", end: "\0" };

export const byStart = (a: KeyRange, b: KeyRange): number => (a.start < b.start ? -1 : a.start > b.start ? 1 : 0);

/** The union of key ranges. */
export class RangeSet {
  /**
   * In order, with gaps between them. Ranges that only touch are joined too, which `Permissions` requires of a user's
   * grants.
   */
  readonly ranges: readonly KeyRange[];

  constructor(ranges: readonly KeyRange[]) {
    const union: { start: string; end: string }[] = [];
    for (const { start, end } of ranges.toSorted(byStart)) {
      const last = union.at(-1);
      if (last === undefined || (last.end !== "" && last.end < start)) union.push({ start, end });
      else if (last.end !== "" && (end === "" || end > last.end)) last.end = end;
    }
    this.ranges = union;
  }

  has(key: string): boolean {
    const range = this.#lastFrom(key);
    return range !== undefined && isInRange(key, range.start, range.end);
  }

  /** For a snapshot's reads. Throws InvariantError unless the key or the whole range is in the set. */
  require(read: string | KeyRange): void {
    if (typeof read === "string" ? this.has(read) : this.#covers(read)) return;
    throw new InvariantError("a snapshot was read outside its ranges");
  }

  #covers({ start, end }: KeyRange): boolean {
    const range = this.#lastFrom(start);
    return range !== undefined && coversRange(range, start, end);
  }

  /** The last range that starts at or before the key. */
  #lastFrom(key: string): KeyRange | undefined {
    return this.ranges[firstWhere(this.ranges, ({ start }) => start > key) - 1];
  }
}
