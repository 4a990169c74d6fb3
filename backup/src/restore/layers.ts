/**
 * Sorted rows in layers, where a newer layer hides the older ones, as in an LSM tree. Keys are engine keys, and no
 * range has an empty end.
 *
 * For example, a full copy overlaid with its increments:
 *
 *     older    a=1   b=1   c=1   d=1   e=1
 *     newer    a=2         c=2         delete e    and the deleted range [b, d)
 *     result   a=2         c=2   d=1   delete e
 *
 * A deleted range hides only rows of older layers, so b goes and the newer c stays. Deletes and deleted ranges remain
 * in the result, because it may in turn be laid over an older layer.
 */
import { firstWhere, type RowChange, type KeyRange } from "@rhea/common";
import { byStart } from "../cut/key-ranges.js";

export type KeyChange = Exclude<RowChange, { kind: "deleteRange" }>;
/**
 * Rows are passed in batches, because an `await` for each would cost more than the work on it. A batch may be empty.
 */
export type Batches<T> = AsyncIterable<readonly T[]>;

export interface Layer {
  /** The ranges that this layer deletes from older ones. Sorted and disjoint. */
  readonly deletedRanges: readonly KeyRange[];
  /** In key order, each key once. */
  read(range: KeyRange): Batches<KeyChange>;
}

/** Sorts ranges and joins those that overlap or touch. */
export function unionOf(ranges: readonly KeyRange[]): KeyRange[] {
  const union: { start: string; end: string }[] = [];
  for (const { start, end } of ranges.toSorted(byStart)) {
    const last = union.at(-1);
    if (last === undefined || last.end < start) union.push({ start, end });
    else if (last.end < end) last.end = end;
  }
  return union;
}

export function intersectionOf(a: KeyRange, b: KeyRange): KeyRange | undefined {
  const [start, end] = [a.start > b.start ? a.start : b.start, a.end < b.end ? a.end : b.end];
  return start < end ? { start, end } : undefined;
}

/** `ranges` must be sorted and disjoint. */
export function containsKey(ranges: readonly KeyRange[], key: string): boolean {
  const range = ranges[firstWhere(ranges, ({ end }) => end > key)];
  return range !== undefined && range.start <= key;
}

/** The items that overlap `range`. They must be sorted and disjoint. */
export function overlapping<T extends KeyRange>(items: readonly T[], range: KeyRange): T[] {
  const first = firstWhere(items, ({ end }) => end > range.start);
  const last = firstWhere(items, ({ start }) => start >= range.end);
  return items.slice(first, last);
}

class Cursor<T> {
  readonly #batches: AsyncIterator<readonly T[]>;
  #batch: readonly T[] = [];
  #at = 0;
  #isDone = false;

  constructor(batches: Batches<T>) {
    this.#batches = batches[Symbol.asyncIterator]();
  }

  get current(): T | undefined {
    return this.#batch[this.#at];
  }

  get needsBatch(): boolean {
    return !this.#isDone && this.#at >= this.#batch.length;
  }

  take(): T | undefined {
    return this.#batch[this.#at++];
  }

  async fill(): Promise<void> {
    while (this.needsBatch) {
      const next = await this.#batches.next();
      if (next.done === true) this.#isDone = true;
      else [this.#batch, this.#at] = [next.value, 0];
    }
  }

  async close(): Promise<void> {
    await this.#batches.return?.();
  }
}

/**
 * A full outer merge join of two sorted streams. `combine` is called once for each key, and drops it by returning
 * undefined.
 */
export async function* mergeJoin<L extends { readonly key: string }, R extends { readonly key: string }, T>(
  leftBatches: Batches<L>,
  rightBatches: Batches<R>,
  combine: (left: L | undefined, right: R | undefined) => T | undefined,
): Batches<T> {
  const [left, right] = [new Cursor(leftBatches), new Cursor(rightBatches)];
  try {
    for (;;) {
      await left.fill();
      await right.fill();
      if (left.current === undefined && right.current === undefined) return;
      const batch: T[] = [];
      while (!left.needsBatch && !right.needsBatch) {
        const leftKey = left.current?.key;
        const rightKey = right.current?.key;
        const key = leftKey === undefined || (rightKey !== undefined && rightKey < leftKey) ? rightKey : leftKey;
        const combined = combine(
          key === leftKey ? left.take() : undefined,
          key === rightKey ? right.take() : undefined,
        );
        if (combined !== undefined) batch.push(combined);
      }
      yield batch;
    }
  } finally {
    await left.close();
    await right.close();
  }
}

/** Merges layers, given from the oldest to the newest. Undefined if there are none. */
export function mergeLayers(layers: readonly Layer[]): Layer | undefined {
  if (layers.length <= 1) return layers[0];
  const middle = layers.length >> 1;
  const [older, newer] = [mergeLayers(layers.slice(0, middle)), mergeLayers(layers.slice(middle))];
  return older && newer && overlay(older, newer);
}

export function overlay(older: Layer, newer: Layer): Layer {
  const visible = (below: KeyChange | undefined, above: KeyChange | undefined): KeyChange | undefined =>
    above ?? (below === undefined || containsKey(newer.deletedRanges, below.key) ? undefined : below);
  return {
    deletedRanges: unionOf([...older.deletedRanges, ...newer.deletedRanges]),
    read: (range) => mergeJoin(older.read(range), newer.read(range), visible),
  };
}

/** The puts and deletes of a block that lie in `range`. */
export function changesIn(rows: Iterable<RowChange>, { start, end }: KeyRange): KeyChange[] {
  const found: KeyChange[] = [];
  for (const row of rows) if (row.kind !== "deleteRange" && row.key >= start && row.key < end) found.push(row);
  return found;
}
