/**
 * The key ranges of this store's replicas, including those that uninitialized peers have reserved (claims).
 *
 * Callers must add no range that overlaps another, because `find` checks only one candidate. The exception is startup,
 * where a crash can leave overlapping claims until `release` removes them. The order is cached, so call `touch`
 * whenever a holder's descriptor changes.
 */
import { firstWhere, overlaps, type KeyRange } from "@rhea/common";
import type { RegionDescriptor } from "../format/descriptor.js";

/** Something with a range: a region. */
export interface RangeHolder {
  readonly regionId: number;
  readonly descriptor: RegionDescriptor;
}

/** Finds regions by key. Sorted at the first lookup after a change, as changes are rare. */
export class RangeIndex<T extends RangeHolder> {
  readonly #holders = new Set<T>();
  #sorted: T[] | undefined;
  /**
   * For each position in the sorted list, the highest end key up to it. Needed because ranges can overlap after a
   * crash, until they are released.
   */
  #maxEnds: string[] = [];

  add(holder: T): void {
    this.#holders.add(holder);
    this.#sorted = undefined;
  }

  delete(holder: T): void {
    this.#holders.delete(holder);
    this.#sorted = undefined;
  }

  /**
   * Removes and returns the `claims` that must yield to an overlapping holder. All are evaluated before any is removed.
   */
  release(claims: readonly T[], yieldsTo: (claim: T, other: T) => boolean): readonly T[] {
    const leaving = claims.filter((claim) =>
      this.overlapping(claim.descriptor).some((other) => other !== claim && yieldsTo(claim, other)),
    );
    for (const claim of leaving) this.delete(claim);
    return leaving;
  }

  /** Records that a holder's range changed, or what it has reserved. */
  touch(): void {
    this.#sorted = undefined;
  }

  /** All holders by start key. */
  sorted(): readonly T[] {
    if (this.#sorted !== undefined) return this.#sorted;
    this.#sorted = [...this.#holders].sort((a, b) => (a.descriptor.start < b.descriptor.start ? -1 : 1));
    let maxEnd: string | undefined;
    this.#maxEnds = this.#sorted.map(({ descriptor: { end } }) => {
      if (maxEnd === undefined || (maxEnd !== "" && (end === "" || end > maxEnd))) maxEnd = end;
      return maxEnd;
    });
    return this.#sorted;
  }

  /** The holder of a key (Latin-1). */
  find(key: string): T | undefined {
    const sorted = this.sorted();
    const holder = sorted[firstWhere(sorted, ({ descriptor }) => descriptor.start > key) - 1];
    if (holder === undefined) return undefined;
    const { end } = holder.descriptor;
    return end === "" || key < end ? holder : undefined;
  }

  /** All holders that share a key with the range. */
  overlapping(range: KeyRange): T[] {
    const sorted = this.sorted();
    const from = firstWhere(this.#maxEnds, (end) => end === "" || end > range.start);
    const to = firstWhere(sorted, ({ descriptor }) => range.end !== "" && descriptor.start >= range.end);
    return sorted.slice(from, to).filter((holder) => overlaps(holder.descriptor, range));
  }
}
