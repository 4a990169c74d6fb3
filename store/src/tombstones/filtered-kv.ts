/**
 * A store's engine as all its readers see it: without the rows that range tombstones hide.
 *
 * A range tombstone is a record that deletes a range's values up to a revision, ahead of their physical removal. All
 * puts must go through this wrapper: a tombstone hides the keys for which it has seen no write without reading them.
 * Iterators and snapshots keep the tombstones from when they were opened.
 */
import { RheaError, type KeyRange } from "@rhea/common";
import { RANGE_TOMBSTONE_RANGE } from "../format/keys.js";
import { decodeTombstone } from "../format/range-tombstone.js";
import {
  inSlices,
  type KvBatch,
  type KvEngine,
  type KvIterator,
  type KvRange,
  type KvSnapshot,
  type PrefetchPriority,
  type Reclaimer,
} from "../kv/engine.js";
import { TombstoneSet, type Tombstone } from "./tombstone-set.js";
import { getVisible, iterateVisible } from "./visible-rows.js";

export class FilteredKv implements KvEngine {
  /** The engine below, which also shows the hidden rows. */
  readonly unfiltered: KvEngine;
  /** Only `RangeTombstones` replaces it. */
  tombstones: TombstoneSet;
  readonly #pause: () => Promise<void>;

  private constructor(unfiltered: KvEngine, tombstones: TombstoneSet, pause: () => Promise<void>) {
    this.unfiltered = unfiltered;
    this.tombstones = tombstones;
    this.#pause = pause;
  }

  /** Loads the stored tombstones. Scans await `pause` between slices of hidden rows. Throws CORRUPTION. */
  static async open(kv: KvEngine, pause = () => Promise.resolve()): Promise<FilteredKv> {
    const stored: Tombstone[] = [];
    for await (const rows of inSlices(kv.iterate(RANGE_TOMBSTONE_RANGE), 500))
      for (const { value } of rows) stored.push(decodeTombstone(value));
    // Records overlap only after a lost batch, which marks the regions under them as corrupt.
    const disjoint = stored.map((tombstone, at) => {
      const end = stored[at + 1]?.start ?? tombstone.end;
      return end < tombstone.end ? { ...tombstone, end } : tombstone;
    });
    return new FilteredKv(kv, new TombstoneSet(disjoint), pause);
  }

  get writeBufferBytes(): number | undefined {
    return this.unfiltered.writeBufferBytes;
  }

  get reclaimer(): Reclaimer | undefined {
    return this.unfiltered.reclaimer;
  }

  get(key: string): Buffer | undefined {
    return getVisible(this.unfiltered, this.tombstones, key);
  }

  prefetch(keys: readonly string[], priority: PrefetchPriority): Promise<void> | undefined {
    return this.unfiltered.prefetch?.(keys, priority);
  }

  /** Only for keys that no range tombstone can cover, as those of keyspaces. */
  load(keys: readonly string[]): Promise<readonly (Buffer | undefined)[]> {
    return this.unfiltered.load?.(keys) ?? Promise.resolve([]);
  }

  noteLargeRow(key: string): void {
    this.unfiltered.noteLargeRow?.(key);
  }

  headroomBytes(): number {
    return this.unfiltered.headroomBytes?.() ?? Infinity;
  }

  iterate(range: KvRange): KvIterator {
    return iterateVisible(this.unfiltered, this.tombstones, range, this.#pause);
  }

  snapshot(ranges?: readonly KeyRange[]): KvSnapshot {
    const { tombstones } = this;
    const snapshot = this.unfiltered.snapshot(ranges);
    if (tombstones.all.length === 0) return snapshot;
    return {
      get: (key) => getVisible(snapshot, tombstones, key),
      iterate: (range) => iterateVisible(snapshot, tombstones, range, this.#pause),
      close: () => snapshot.close(),
    };
  }

  batch(): KvBatch {
    return new TrackedBatch(this);
  }

  write(batch: KvBatch): Promise<void> {
    if (batch instanceof TrackedBatch) return this.unfiltered.write(batch.writes);
    return Promise.reject(new RheaError("INTERNAL", "a batch of another engine was written"));
  }

  clearRange(start: string, end: string): Promise<void> {
    return this.unfiltered.clearRange(start, end);
  }

  reclaim(start: string, end: string): Promise<void> {
    return this.unfiltered.reclaim(start, end);
  }

  close(): Promise<void> {
    return this.unfiltered.close();
  }
}

/** Tells the tombstones of each key that is written under them, before the engine has its row. */
class TrackedBatch implements KvBatch {
  readonly writes: KvBatch;
  readonly #kv: FilteredKv;

  constructor(kv: FilteredKv) {
    this.#kv = kv;
    this.writes = kv.unfiltered.batch();
  }

  put(key: string, value: Uint8Array): void {
    this.#kv.tombstones.covering(key)?.written?.add(key);
    this.writes.put(key, value);
  }

  delete(key: string): void {
    this.writes.delete(key);
  }
}
