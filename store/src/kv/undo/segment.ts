/**
 * The old rows that a run of batches has replaced. A key has a version for each batch that saved it:
 *
 *     "i" key             the numbers of those batches in ascending order, as f64
 *     "v" batch ":" key   the value before that batch; no row if the key was absent
 *
 * A snapshot reads the first version whose batch it does not include.
 */
import type { KvIterator, KvRange } from "../engine.js";
import type { OpenSnapshots } from "./open-snapshots.js";
import { restoreRows, type OldRow } from "./restored-iterator.js";
import type { ScratchStore } from "./scratch-store.js";

const INDEX = "i";
const INDEX_END = "j";
const NUMBER_BYTES = 8;

const valueKey = (batch: number, key: string): string => `v${batch}:${key}`;

function decodeBatches(row: Buffer | undefined): number[] {
  const batches: number[] = [];
  for (let at = 0; row !== undefined && at < row.length; at += NUMBER_BYTES) batches.push(row.readDoubleLE(at));
  return batches;
}

function encodeBatches(batches: readonly number[]): Buffer {
  const row = Buffer.allocUnsafe(batches.length * NUMBER_BYTES);
  for (const [at, batch] of batches.entries()) row.writeDoubleLE(batch, at * NUMBER_BYTES);
  return row;
}

export class Segment {
  readonly store: ScratchStore;
  /** Invariant: firstBatch <= the batch of every version <= lastBatch. */
  readonly firstBatch: number;
  lastBatch: number;

  constructor(store: ScratchStore, batch: number) {
    this.store = store;
    this.firstBatch = batch;
    this.lastBatch = batch;
  }

  /** The row that a snapshot of `batch` must see, or undefined if this segment has no later write of the key. */
  find(key: string, batch: number): OldRow | undefined {
    return this.#select(key, this.store.get(INDEX + key), batch);
  }

  /** Undoes this segment's writes after `batch` in `newer`, a scan of `range` that was begun in this moment. */
  undo(newer: KvIterator, range: KvRange, batch: number): KvIterator {
    const end = range.end === "" ? INDEX_END : INDEX + range.end;
    const index = this.store.iterate({ ...range, start: INDEX + range.start, end });
    const keys: KvIterator = {
      next: async (max) => (await index.next(max)).map(({ key, value }) => ({ key: key.slice(INDEX.length), value })),
      close: () => index.close(),
    };
    return restoreRows(newer, keys, range.reverse === true, ({ key, value }) => this.#select(key, value, batch));
  }

  /**
   * Adds to `writes` what saves a key's row before batch `lastBatch`, unless every snapshot has an earlier version to
   * read. It also deletes the key's versions that no snapshot reads any more. Returns the bytes that it has added.
   */
  save(
    key: string,
    readOld: (key: string) => Buffer | undefined,
    snapshots: OpenSnapshots,
    writes: Map<string, Buffer | undefined>,
  ): number {
    const indexKey = INDEX + key;
    const batches = decodeBatches(writes.get(indexKey) ?? this.store.get(indexKey));
    if (!snapshots.hasBetween(batches.at(-1) ?? 0, this.lastBatch)) return 0;
    const kept: number[] = [];
    for (const [at, batch] of batches.entries()) {
      if (snapshots.hasBetween(batches[at - 1] ?? 0, batch)) kept.push(batch);
      else writes.set(valueKey(batch, key), undefined);
    }
    const index = encodeBatches([...kept, this.lastBatch]);
    writes.set(indexKey, index);
    const value = readOld(key);
    if (value !== undefined) writes.set(valueKey(this.lastBatch, key), value);
    return key.length + index.length + (value?.length ?? 0);
  }

  #select(key: string, index: Buffer | undefined, batch: number): OldRow | undefined {
    const later = decodeBatches(index).find((one) => one > batch);
    return later === undefined ? undefined : { value: this.store.get(valueKey(later, key)) };
  }
}
