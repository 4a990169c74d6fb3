/**
 * The `leveldb` engine: a LevelDB database, with a cache of rows above it and an undo log for its snapshots. Every
 * batch is synced. See docs/internals/storage-engine.md.
 */
import { RheaError, type KeyRange } from "@rhea/common";
import { nodeClock, nodeScheduler } from "@rhea/common/env-node";
import { createYielder } from "../base/time-slices.js";
import {
  inSlices,
  type KvBatch,
  type KvEngine,
  type KvIterator,
  type KvRange,
  type KvSnapshot,
  type KvView,
} from "../kv/engine.js";
import { ALL_KEYS } from "../kv/range-set.js";
import { MAX_ROW_CACHE_BYTES, RowCache } from "../kv/row-cache.js";
import type { ScratchStore } from "../kv/undo/scratch-store.js";
import { UndoLog } from "../kv/undo/undo-log.js";
import { FlushPacer } from "./flush-pacer.js";
import type { Database, DatabaseBatch } from "./leveldb/database.js";
import { openError, writeError } from "./leveldb/errors.js";
import { openRepaired, type RepairListener } from "./leveldb/repair.js";
import { prepareSpills } from "./leveldb/spill.js";

/** How to open a directory. Sizes in bytes. */
export interface LevelKvOptions {
  readonly directory: string;
  /** Three quarters of it for recently used rows, the rest for uncompressed blocks; default 64 MiB. */
  readonly cacheBytes?: number;
  /** Writes kept in memory before a table file is written; default 64 MiB. */
  readonly writeBufferBytes?: number;
  /**
   * The size at which a compaction ends a table; at least 1 MiB, default 2 MiB. A table is synced in one go, and the
   * raft log's fsync waits for the disk meanwhile: 30 ms with 16 MiB.
   */
  readonly tableBytes?: number;
  /** The memory for old rows that open snapshots need, beyond which they go to disk; default 16 MiB. */
  readonly undoBytes?: number;
  /** Open snapshots expire rather than put old rows on a disk with less free space than this; default 0. */
  readonly undoMinFreeBytes?: number;
  /** Default true (snappy). */
  readonly compression?: boolean;
  /** Called soon after a memtable flush has started; only on Linux. */
  readonly onFlush?: (() => void) | undefined;
  /** Gets the progress of the repair, if release 0.1.0 was the last to open the directory. */
  readonly onRepair?: RepairListener | undefined;
}

const MIB = 1 << 20;
/** Keys per batch of a range clear. */
const CLEAR_SLICE = 2_000;
/** A batch with this many keys empties the cache of rows. */
const NOTED_KEYS = 32_768;
/** Values up to this size are cached when they are written. Larger ones would evict many rows for little gain. */
const WRITE_THROUGH_BYTES = 512;

/**
 * Opens (and makes, if absent) a LevelDB. Throws LOCKED if another process has it, CORRUPTION if it does not open,
 * DISK_FAILED else.
 */
export async function openLevelKv(options: LevelKvOptions): Promise<KvEngine> {
  const { directory, cacheBytes = 64 * MIB } = options;
  const rowCacheBytes = Math.min(Math.floor(0.75 * cacheBytes), MAX_ROW_CACHE_BYTES);
  const tuning = {
    cacheSize: cacheBytes - rowCacheBytes,
    writeBufferSize: options.writeBufferBytes ?? 64 * MIB,
    maxFileSize: options.tableBytes ?? 2 * MIB,
    compression: options.compression ?? true,
    // LevelDB memory-maps the first thousand files, and uses at most a fifth of the process's file descriptors for the
    // rest.
    maxOpenFiles: 8_000,
  };
  const database = await openRepaired(directory, tuning, options.onRepair);
  try {
    return new LevelKv(
      database,
      options,
      new RowCache(rowCacheBytes),
      await prepareSpills(directory, options.undoMinFreeBytes ?? 0),
    );
  } catch (error) {
    await database.close();
    throw openError(directory, error);
  }
}

class LevelBatch implements KvBatch {
  readonly writes: DatabaseBatch;
  readonly keys: string[] = [];
  /** The written keys, with the values that are worth caching. Undefined: too many to keep. */
  rows: Map<string, Uint8Array | undefined> | undefined = new Map();

  constructor(writes: DatabaseBatch) {
    this.writes = writes;
  }

  put(key: string, value: Uint8Array): void {
    this.#note(key, value.length <= WRITE_THROUGH_BYTES ? value : undefined);
    this.writes.put(key, value);
  }

  delete(key: string): void {
    this.#note(key, undefined);
    this.writes.delete(key);
  }

  #note(key: string, value: Uint8Array | undefined): void {
    this.keys.push(key);
    if (this.rows?.set(key, value).size === NOTED_KEYS) this.rows = undefined;
  }
}

class LevelKv implements KvEngine {
  readonly #database: Database;
  /** Invariant: it agrees with LevelDB, except that it has the rows from before the batch that is being written. */
  readonly #rows: RowCache;
  readonly #undo: UndoLog;
  readonly #pacer: FlushPacer;
  #writing: LevelBatch | undefined;

  constructor(database: Database, options: LevelKvOptions, rows: RowCache, openSpill: () => Promise<ScratchStore>) {
    this.#database = database;
    this.#rows = rows;
    this.#undo = new UndoLog({
      current: database,
      memoryBytes: options.undoBytes ?? 16 * MIB,
      openSpill,
      createYielder: () => createYielder(nodeClock, nodeScheduler),
    });
    this.#pacer = new FlushPacer(options.directory, options.onFlush);
  }

  get(key: string): Buffer | undefined {
    const isCacheable = this.#writing === undefined || this.#writing.rows?.has(key) === false;
    const known = isCacheable ? this.#rows.get(key) : undefined;
    if (known !== undefined) return known;
    const value = this.#database.get(key);
    if (value !== undefined && isCacheable) this.#rows.put(key, value);
    return value;
  }

  batch(): KvBatch {
    return new LevelBatch(this.#database.batch());
  }

  async write(batch: KvBatch): Promise<void> {
    if (!(batch instanceof LevelBatch)) throw new RheaError("INTERNAL", "a batch of another engine was written");
    await this.#database.write(batch.writes, {
      sync: true,
      hook: (before, commit) => this.#write(batch, before, commit),
    });
    void this.#pacer.check();
  }

  iterate(range: KvRange): KvIterator {
    return this.#database.iterate(range);
  }

  snapshot(ranges: readonly KeyRange[] = ALL_KEYS): KvSnapshot {
    return this.#undo.snapshot(ranges);
  }

  async clearRange(start: string, end: string): Promise<void> {
    try {
      for await (const rows of inSlices(this.#database.iterate({ start, end }, { keysOnly: true }), CLEAR_SLICE)) {
        const batch = this.batch();
        for (const { key } of rows) batch.delete(key);
        await this.write(batch);
      }
    } catch (error) {
      throw writeError(this.#database.directory, "clear a range", error);
    }
  }

  async reclaim(start: string, end: string): Promise<void> {
    try {
      await this.#pacer.release();
      await this.#database.compact(start, end);
    } finally {
      await this.#pacer.release();
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#database.close(), this.#pacer.close()]);
    this.#rows.clear();
    await this.#undo.close();
  }

  async #write(batch: LevelBatch, before: KvView, commit: () => Promise<void>): Promise<void> {
    const cached: KvView = { ...before, get: (key) => this.#rows.get(key) ?? before.get(key) };
    this.#writing = batch;
    try {
      await this.#undo.record(batch.keys, cached, commit);
      this.#updateCache(batch);
    } catch (error) {
      this.#rows.clear();
      throw error;
    } finally {
      this.#writing = undefined;
    }
  }

  #updateCache({ rows }: LevelBatch): void {
    if (rows === undefined) this.#rows.clear();
    rows?.forEach((value, key) => {
      if (value === undefined) this.#rows.forget(key);
      else this.#rows.put(key, value);
    });
  }
}
