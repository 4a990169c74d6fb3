/**
 * The `leveldb` engine: a LevelDB database, with a cache of rows above it and an undo log for its snapshots. Every
 * batch is synced. See docs/internals/storage-engine.md.
 */
import { RheaError, type KeyRange } from "@rhea/common";
import { nodeClock, nodeDisk, nodeRng, nodeScheduler } from "@rhea/common/env-node";
import { createYielder, nextTurn } from "../base/time-slices.js";
import {
  LARGE_ROW_BYTES,
  inSlices,
  type KvBatch,
  type KvEngine,
  type KvIterator,
  type KvRange,
  type KvSnapshot,
  type KvView,
  type PrefetchPriority,
} from "../kv/engine.js";
import { Prefetcher } from "../kv/prefetcher.js";
import { ALL_KEYS } from "../kv/range-set.js";
import { MAX_ROW_CACHE_BYTES, RowCache } from "../kv/row-cache.js";
import type { ScratchStore } from "../kv/undo/scratch-store.js";
import { UndoLog } from "../kv/undo/undo-log.js";
import { FlushPacer } from "./flush-pacer.js";
import type { DatabaseBatch } from "./leveldb/batch.js";
import { verifyingLevel } from "./leveldb/binding.js";
import type { Database } from "./leveldb/database.js";
import { openError, writeError } from "./leveldb/errors.js";
import { openRepaired, type RepairListener } from "./leveldb/repair.js";
import { prepareSpills } from "./leveldb/spill.js";
import { GET_THREADS } from "./leveldb/threads.js";
import { LevelReclaimer, type ReclaimerEnvironment } from "./reclaim/reclaimer.js";
import { ScrubThread, type ScrubOptions } from "./scrub/scrub-thread.js";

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
  /** Gets the progress of the repair, if release 0.1.0 was the last to open the directory. */
  readonly onRepair?: RepairListener | undefined;
  /** How to verify the tables in the background. Without it `failed` is undefined, which suits only a scratch copy. */
  readonly scrub?: ScrubOptions;
  /** Default: Node's. */
  readonly reclaimerEnv?: ReclaimerEnvironment;
}

const MIB = 1 << 20;
/** Keys per batch of a range clear. */
const CLEAR_SLICE = 2_000;
/** Written rows that enter the row cache per event-loop iteration. */
const CACHE_SLICE = 1_024;
const WRITE_BUFFER_BYTES = 64 * MIB;
/** Values up to this size are cached when they are written. Larger ones would evict many rows for little gain. */
const WRITE_THROUGH_BYTES = 512;
/** LevelDB starts a compaction at 4 tables in level 0, and stops all writes at 12. The last is for light writers. */
const LEVEL_0_TABLES = { behind: 8, full: 11 } as const;
/**
 * Counting them takes LevelDB's mutex. They rise by one for each write buffer, and that they fall matters only while
 * the engine is behind.
 */
const LEVEL_0_RECOUNT = { writeBufferRatio: 1 / 8, whileBehindMs: 250 } as const;

/**
 * Opens (and makes, if absent) a LevelDB. Throws LOCKED if another process has it, CORRUPTION if its files are
 * damaged, INVALID_CONFIG without Rhea's build of the binding, DISK_FAILED else.
 */
export async function openLevelKv(options: LevelKvOptions): Promise<KvEngine> {
  const { directory, cacheBytes = 64 * MIB } = options;
  const rowCacheBytes = Math.min(Math.floor(0.75 * cacheBytes), MAX_ROW_CACHE_BYTES);
  const tuning = {
    cacheSize: cacheBytes - rowCacheBytes,
    writeBufferSize: options.writeBufferBytes ?? WRITE_BUFFER_BYTES,
    maxFileSize: options.tableBytes ?? 2 * MIB,
    compression: options.compression ?? true,
    // LevelDB memory-maps the first thousand files, and uses at most a fifth of the process's file descriptors for the
    // rest.
    maxOpenFiles: 8_000,
  };
  await verifyingLevel(); // before a scrubber reads the tables
  const scrub = options.scrub && new ScrubThread(directory, options.scrub);
  let database: Database | undefined;
  try {
    // First, because opening can start a compaction.
    await scrub?.beforeOpen();
    database = await openRepaired(directory, tuning, options.onRepair, (fault) => scrub?.onFault(fault));
    scrub?.start();
    const openSpill = await prepareSpills(directory, options.undoMinFreeBytes ?? 0);
    return new LevelKv({ database, scrub, rows: new RowCache(rowCacheBytes), openSpill }, options);
  } catch (error) {
    await database?.close();
    await scrub?.close();
    throw openError(directory, error);
  }
}

class LevelBatch implements KvBatch {
  readonly writes: DatabaseBatch;
  readonly keys: string[] = [];
  /** For each of `keys`; null deletes it. */
  readonly values: (Uint8Array | null)[] = [];
  #keySet: ReadonlySet<string> | undefined;

  constructor(writes: DatabaseBatch) {
    this.writes = writes;
  }

  put(key: string, value: Uint8Array): void {
    this.keys.push(key);
    this.values.push(value);
    this.writes.put(key, value);
  }

  delete(key: string): void {
    this.keys.push(key);
    this.values.push(null);
    this.writes.delete(key);
  }

  /** Call it only once the batch is complete. */
  has(key: string): boolean {
    return (this.#keySet ??= new Set(this.keys)).has(key);
  }
}

interface LevelKvParts {
  readonly database: Database;
  readonly scrub: ScrubThread | undefined;
  readonly rows: RowCache;
  readonly openSpill: () => Promise<ScratchStore>;
}

class LevelKv implements KvEngine {
  readonly #database: Database;
  /**
   * Invariant: it agrees with LevelDB, except that it may have the rows from before the batch that is being written.
   */
  readonly #rows: RowCache;
  readonly #undo: UndoLog;
  readonly #pacer: FlushPacer;
  readonly #scrub: ScrubThread | undefined;
  readonly #prefetcher: Prefetcher;
  readonly writeBufferBytes: number;
  readonly reclaimer: LevelReclaimer;
  readonly failed: Promise<void> | undefined;
  #writing: LevelBatch | undefined;
  /** The last count, with the time and the size of the log then. */
  #level0 = { tables: 0, atMs: 0, logBytes: Infinity };

  constructor({ database, scrub, rows, openSpill }: LevelKvParts, options: LevelKvOptions) {
    this.#database = database;
    this.#rows = rows;
    this.#undo = new UndoLog({
      current: this,
      memoryBytes: options.undoBytes ?? 16 * MIB,
      openSpill,
      createYielder: () => createYielder(nodeClock, nodeScheduler),
    });
    this.#pacer = new FlushPacer(options.directory);
    this.#scrub = scrub;
    this.failed = scrub?.failed;
    this.writeBufferBytes = options.writeBufferBytes ?? WRITE_BUFFER_BYTES;
    this.reclaimer = new LevelReclaimer({
      ...(options.reclaimerEnv ?? { clock: nodeClock, disk: nodeDisk, rng: nodeRng }),
      database,
      writeBufferBytes: this.writeBufferBytes,
      compact: ({ start, end }) => this.reclaim(start, end),
      isBehind: () => this.headroomBytes() < Infinity,
    });
    this.#prefetcher = new Prefetcher({
      concurrency: GET_THREADS,
      read: (keys) => database.getMany(keys),
      isCached: (key) => rows.mayHave(key),
      onLoaded: (key, value) => {
        if (this.#writing?.has(key) !== true) rows.put(key, value ?? null);
      },
    });
  }

  get(key: string): Buffer | undefined {
    if (this.#writing?.has(key) === true) return this.#database.get(key);
    const cached = this.#rows.get(key);
    if (cached !== undefined) return cached ?? undefined;
    const value = this.#database.get(key);
    this.#rows.put(key, value ?? null);
    return value;
  }

  prefetch(keys: readonly string[], priority: PrefetchPriority): Promise<void> | undefined {
    return this.#prefetcher.prefetch(keys, priority);
  }

  async load(keys: readonly string[]): Promise<(Buffer | undefined)[]> {
    const cached = keys.map((key) => (this.#writing?.has(key) === true ? undefined : this.#rows.get(key)));
    const missing = keys.filter((_, at) => cached[at] === undefined);
    const read = missing.length === 0 ? undefined : await this.#prefetcher.read(missing);
    let next = 0;
    return cached.map((row) => (row === undefined ? read?.[next++] : (row ?? undefined)));
  }

  noteLargeRow(key: string): void {
    this.#prefetcher.noteSize(key, LARGE_ROW_BYTES);
  }

  headroomBytes(): number {
    const { behind, full } = LEVEL_0_TABLES;
    const isStale =
      this.#level0.tables >= behind && nodeClock.monotonicMs() > this.#level0.atMs + LEVEL_0_RECOUNT.whileBehindMs;
    if (isStale) this.#countLevel0();
    const { tables } = this.#level0;
    return tables < behind ? Infinity : (full - tables) * this.writeBufferBytes;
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

  /** Must flush the memtable even if nothing was deleted: `BatchMarkers` then stops checking the earlier batches. */
  async reclaim(start: string, end: string): Promise<void> {
    try {
      // The pacer notices a flush by a log that has not grown since its last check.
      await this.#pacer.check();
      await this.#database.compact(start, end, () => void this.#pacer.check());
    } finally {
      await this.#pacer.release();
      await this.#scrub?.releaseCompacted();
    }
  }

  async close(): Promise<void> {
    await this.reclaimer.close();
    await Promise.all([this.#database.close(), this.#pacer.close()]);
    await this.#scrub?.close();
    this.#rows.clear();
    await this.#undo.close();
  }

  async #write(batch: LevelBatch, before: KvView, commit: () => Promise<void>): Promise<void> {
    const get = (key: string): Buffer | undefined => {
      const cached = this.#rows.get(key);
      return cached === undefined ? before.get(key) : (cached ?? undefined);
    };
    const oldRows = this.prefetch(this.#undo.pinnedKeys(batch.keys), "high");
    if (oldRows !== undefined) await oldRows;
    this.#writing = batch;
    try {
      await this.#undo.record(batch.keys, { ...before, get }, commit);
      await this.#onWritten(batch);
      const grownBytes = this.#database.logBytes - this.#level0.logBytes;
      if (grownBytes <= 0 || grownBytes >= LEVEL_0_RECOUNT.writeBufferRatio * this.writeBufferBytes)
        this.#countLevel0();
    } catch (error) {
      this.#rows.clear();
      throw error;
    } finally {
      this.#writing = undefined;
    }
  }

  #countLevel0(): void {
    const { logBytes } = this.#database;
    this.#level0 = { tables: this.#database.countLevel0Tables(), atMs: nodeClock.monotonicMs(), logBytes };
  }

  /** Until this ends, gets of the batch's keys bypass the row cache, which may still have their old rows. */
  async #onWritten({ keys, values }: LevelBatch): Promise<void> {
    for (const [at, key] of keys.entries()) {
      if (at > 0 && at % CACHE_SLICE === 0) await nextTurn(nodeScheduler);
      const value = values[at] ?? null;
      const bytes = value?.length ?? 0;
      this.#prefetcher.onWritten(key, bytes);
      this.reclaimer.onWritten(key, value);
      const isWorthCaching = value !== null && bytes <= WRITE_THROUGH_BYTES;
      if (isWorthCaching || this.#rows.mayHave(key)) this.#rows.put(key, value);
    }
  }
}
