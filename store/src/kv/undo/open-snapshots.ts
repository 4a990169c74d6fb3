/**
 * The open snapshots of an engine. For each written key, the undo log asks whether a snapshot may read it (`covers`),
 * and whether one needs the version that it replaces (`hasBetween`). Snapshots must be added in batch order, because
 * the lookups rely on it.
 */
import { firstWhere, type KeyRange, type RheaError } from "@rhea/common";
import { RangeSet, byStart } from "../range-set.js";

export interface OpenSnapshot {
  readonly keys: RangeSet;
  /** The number of the last batch that it includes. */
  readonly batch: number;
  /** Set once it can no longer be read. */
  ended?: RheaError;
}

export class OpenSnapshots {
  /** In the order in which they were taken, and so by batch. */
  readonly #all = new Set<OpenSnapshot>();
  /** Mostly sorted, so that sorting again takes linear time. It can hold ranges of snapshots that have ended. */
  #ranges: (KeyRange & { readonly owner: OpenSnapshot })[] = [];
  #endedRanges = 0;
  /** Built at the first question after a change. */
  #index: { readonly batches: readonly number[]; readonly keys: RangeSet } | undefined;

  /** The batch of the oldest snapshot, or Infinity if there is none. */
  get oldestBatch(): number {
    for (const { batch } of this.#all) return batch;
    return Infinity;
  }

  add(owner: OpenSnapshot): void {
    this.#all.add(owner);
    for (const { start, end } of owner.keys.ranges) this.#ranges.push({ start, end, owner });
    this.#index = undefined;
  }

  end(snapshot: OpenSnapshot, why: RheaError): void {
    if (!this.#all.delete(snapshot)) return;
    snapshot.ended = why;
    this.#index = undefined;
    this.#endedRanges += snapshot.keys.ranges.length;
    if (2 * this.#endedRanges > this.#ranges.length) this.#dropEnded();
  }

  endAll(why: RheaError): void {
    for (const snapshot of this.#all) this.end(snapshot, why);
  }

  /** Whether any snapshot may read the key. */
  covers(key: string): boolean {
    return (this.#index ??= this.#buildIndex()).keys.has(key);
  }

  /** Whether any snapshot includes batch `from` and not batch `to`. */
  hasBetween(from: number, to: number): boolean {
    const { batches } = (this.#index ??= this.#buildIndex());
    return (batches[firstWhere(batches, (batch) => batch >= from)] ?? Infinity) < to;
  }

  #dropEnded(): void {
    this.#ranges = this.#ranges.filter(({ owner }) => owner.ended === undefined);
    this.#endedRanges = 0;
  }

  #buildIndex(): { batches: number[]; keys: RangeSet } {
    this.#dropEnded();
    return { batches: Array.from(this.#all, ({ batch }) => batch), keys: new RangeSet(this.#ranges.sort(byStart)) };
  }
}
