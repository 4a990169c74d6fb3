/** The open snapshots of an engine, indexed for the two questions that every written key raises. */
import { firstWhere, isInRange, type KeyRange, type RheaError } from "@rhea/common";

export interface OpenSnapshot extends KeyRange {
  /** The number of the last batch that it includes. */
  readonly batch: number;
  /** Set once it can no longer be read. */
  ended?: RheaError;
}

export class OpenSnapshots {
  /** In the order in which they were taken, and so by batch. */
  readonly #all = new Set<OpenSnapshot>();
  /** Mostly sorted by start, so that sorting again takes linear time. It can hold snapshots that have ended. */
  #byStart: OpenSnapshot[] = [];
  /** Built at the first question after a change. `ranges` is the union of the snapshots' ranges, in order. */
  #index: { readonly batches: readonly number[]; readonly ranges: readonly KeyRange[] } | undefined;

  /** The batch of the oldest snapshot, or Infinity if there is none. */
  get oldestBatch(): number {
    for (const { batch } of this.#all) return batch;
    return Infinity;
  }

  add(snapshot: OpenSnapshot): void {
    this.#all.add(snapshot);
    this.#byStart.push(snapshot);
    this.#index = undefined;
  }

  end(snapshot: OpenSnapshot, why: RheaError): void {
    if (!this.#all.delete(snapshot)) return;
    snapshot.ended = why;
    this.#index = undefined;
    if (this.#byStart.length > 2 * this.#all.size) this.#dropEnded();
  }

  endAll(why: RheaError): void {
    for (const snapshot of this.#all) this.end(snapshot, why);
  }

  /** Whether the key is in the range of any snapshot. */
  covers(key: string): boolean {
    const { ranges } = (this.#index ??= this.#buildIndex());
    const range = ranges[firstWhere(ranges, ({ start }) => start > key) - 1];
    return range !== undefined && isInRange(key, range.start, range.end);
  }

  /** Whether any snapshot includes batch `from` and not batch `to`. */
  hasBetween(from: number, to: number): boolean {
    const { batches } = (this.#index ??= this.#buildIndex());
    return (batches[firstWhere(batches, (batch) => batch >= from)] ?? Infinity) < to;
  }

  #dropEnded(): void {
    this.#byStart = this.#byStart.filter(({ ended }) => ended === undefined);
  }

  #buildIndex(): { batches: number[]; ranges: KeyRange[] } {
    this.#dropEnded();
    this.#byStart.sort((a, b) => (a.start < b.start ? -1 : a.start > b.start ? 1 : 0));
    const ranges: { start: string; end: string }[] = [];
    for (const { start, end } of this.#byStart) {
      const last = ranges.at(-1);
      if (last === undefined || (last.end !== "" && last.end < start)) ranges.push({ start, end });
      else if (last.end !== "" && (end === "" || end > last.end)) last.end = end;
    }
    return { batches: Array.from(this.#all, ({ batch }) => batch), ranges };
  }
}
