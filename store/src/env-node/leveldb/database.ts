/**
 * One open LevelDB, restricted to what is safe in version 1.20. Nothing else may call classic-level on Rhea's data.
 *
 * While a snapshot is open, a compaction keeps several versions of a key and can end a table between them. The newer
 * version may then move down alone, and gets find the older one (google/leveldb issues 320 and 887).
 *
 * Invariant: no LevelDB snapshot is alive across more than one batch, or across a batch and the start of a manual
 * compaction. All rows that are newer than a live snapshot are then in the mutable memtable, so every compaction keeps
 * one version of each key. To ensure this, batches and compactions start from one queue, and no snapshot leaves this
 * file for longer than its batch. An asynchronous get holds a snapshot of its own, so each step of the queue waits for
 * the gets that overlapped the step before it.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { DatabaseOptions } from "classic-level";
import { fromLatin1, type RheaError } from "@rhea/common";
import type { KvIterator, KvRange, KvView } from "../../kv/engine.js";
import { DatabaseBatch } from "./batch.js";
import { verifyingLevel, type Level } from "./binding.js";
import { isIoError, openError, readError, writeError } from "./errors.js";
import { LogTracker, prepareDirectory } from "./files.js";
import { Iterators, type LevelSnapshot } from "./iterator.js";
import { getPacked } from "./packed-rows.js";
import { scratchKey } from "./scratch-key.js";

export type Tuning = Pick<
  DatabaseOptions<Buffer, Buffer>,
  "cacheSize" | "writeBufferSize" | "maxFileSize" | "compression" | "maxOpenFiles"
>;

/**
 * Runs around one batch, before the next one starts. It must call `commit`, which writes the batch. `before` shows the
 * state without the batch until the hook ends, and iterators on it stay valid afterwards.
 */
export type WriteHook = (before: KvView, commit: () => Promise<void>) => Promise<void>;

/** Gets each CORRUPTION that a read or a compaction meets, and DISK_FAILED for each I/O error of a read. */
export type FaultListener = (fault: RheaError) => void;

const SWITCH_POLL_MS = 2;

export class Database implements KvView {
  readonly directory: string;
  readonly #level: Level;
  readonly #iterators: Iterators;
  readonly #logs: LogTracker;
  readonly #onFault: FaultListener | undefined;
  /** The end of the queue. Never rejects. */
  #tail: Promise<unknown> = Promise.resolve();
  /**
   * The first failed write or damaged block. LevelDB would go on appending behind a torn record, report success, and
   * drop those batches when it opens again.
   */
  #failure: RheaError | undefined;
  /** The asynchronous gets in progress. */
  readonly #gets = new Set<Promise<unknown>>();

  private constructor(level: Level, onFault: FaultListener | undefined) {
    this.directory = level.location;
    this.#level = level;
    this.#iterators = new Iterators(level, (error) => this.#failRead(error));
    this.#onFault = onFault;
    this.#logs = new LogTracker(level.location);
  }

  /** Opens or creates a database. Throws LOCKED, CORRUPTION, DISK_FAILED, or as {@link verifyingLevel} does. */
  static async open(directory: string, tuning: Tuning, onFault?: FaultListener): Promise<Database> {
    try {
      const ClassicLevel = await verifyingLevel();
      await prepareDirectory(directory);
      const level: Level = new ClassicLevel(directory, { ...tuning, keyEncoding: "buffer", valueEncoding: "buffer" });
      await level.open();
      return new Database(level, onFault);
    } catch (error) {
      throw openError(directory, error);
    }
  }

  get(key: string): Buffer | undefined {
    try {
      return this.#level.getSync(scratchKey(key));
    } catch (error) {
      throw this.#failRead(error);
    }
  }

  /** Reads the state of this moment on another thread. Writes may wait for it, so pass few keys. */
  async getMany(keys: readonly string[]): Promise<(Buffer | undefined)[]> {
    const values = getPacked(this.#level, keys);
    this.#gets.add(values);
    try {
      return await values;
    } catch (error) {
      throw this.#failRead(error);
    } finally {
      this.#gets.delete(values);
    }
  }

  /** The size of the log that backs the memtable, as of the last synced batch or flush. */
  get logBytes(): number {
    return this.#logs.bytes;
  }

  /** The number of flushed memtables that wait for a compaction; 0 after a close. */
  countLevel0Tables(): number {
    return this.#level.status === "open" ? Number(this.#level.getProperty("leveldb.num-files-at-level0")) : 0;
  }

  /**
   * Scans the state of this moment, and keeps its tables and memtables until the iterator is closed. With `keysOnly`,
   * values are empty and blocks are not cached.
   */
  iterate(range: KvRange, { keysOnly = false } = {}): KvIterator {
    const snapshot = this.#level.snapshot();
    try {
      return this.#iterators.open(range, snapshot, keysOnly);
    } finally {
      void snapshot.close(); // releases it before it returns
    }
  }

  /** LevelDB's own listing of the tables in each level. */
  describeTables(): string {
    return this.#level.getProperty("leveldb.sstables");
  }

  batch(): DatabaseBatch {
    return new DatabaseBatch(this.#level);
  }

  /**
   * Writes a batch after all earlier ones. With `sync`, it is durable when this resolves. Rejects with DISK_FAILED or
   * CORRUPTION, as do all later writes and compactions.
   */
  write(batch: DatabaseBatch, { sync, hook }: { readonly sync: boolean; readonly hook?: WriteHook }): Promise<void> {
    const commit = (): Promise<void> => this.#commit(batch, sync);
    return this.#enqueue("write a batch", async () => {
      if (hook === undefined) return commit();
      const snapshot = this.#level.snapshot();
      try {
        await hook(this.#viewOf(snapshot), commit);
      } finally {
        await snapshot.close();
      }
    });
  }

  /** Writes a tombstone for each of these keys that has no row, which changes nothing that can be read. */
  async deleteAbsent(keys: readonly string[]): Promise<void> {
    if (keys.length === 0) return;
    await this.#enqueue("write a batch", async () => {
      // An I/O error of a read must not count as a failed write, which is final.
      const values = await this.getMany(keys).catch(() => undefined);
      if (values === undefined) return;
      const batch = this.batch();
      for (const [at, key] of keys.entries()) if (values[at] === undefined) batch.delete(key);
      await this.#commit(batch, true);
    });
  }

  /**
   * Flushes the memtable and compacts [start, end], where an empty `end` is no bound. Writes wait only until the
   * memtable is switched. LevelDB reports a failed compaction at the next write.
   */
  async compact(start: string, end: string, onSwitched?: () => void): Promise<void> {
    const { compaction } = await this.#enqueue("compact a range", async () => {
      await this.#logs.findNewLog();
      // A run of 0xff bytes sorts after every stored key.
      const running = this.#level.compactRange(fromLatin1(start), fromLatin1(end || "\xff".repeat(16)));
      const ended = running.then(() => true);
      for (let isDone = false; !isDone;) {
        const hasEnded = await Promise.race([ended, sleep(SWITCH_POLL_MS, false)]);
        isDone = (await this.#logs.findNewLog()) || hasEnded;
      }
      return { compaction: running };
    });
    onSwitched?.();
    await compaction;
  }

  /** Finishes the queued writes first. Idempotent. */
  async close(): Promise<void> {
    await this.#tail;
    await this.#level.close();
  }

  async #commit(batch: DatabaseBatch, sync: boolean): Promise<void> {
    await batch.commit(sync);
    if (sync) await this.#logs.afterWrite();
  }

  #enqueue<T>(what: string, step: () => Promise<T>): Promise<T> {
    const done = this.#tail.then(async () => {
      if (this.#failure !== undefined) throw this.#failure;
      try {
        return await step();
      } catch (error) {
        const failure = (this.#failure ??= writeError(this.directory, what, error));
        if (failure.code === "CORRUPTION") this.#onFault?.(failure);
        throw failure;
      }
    });
    this.#tail = done.catch(() => undefined).then(() => Promise.allSettled(this.#gets));
    return done;
  }

  #failRead(error: unknown): RheaError {
    const failure = readError(this.directory, error);
    if (failure.code === "CORRUPTION") this.#failure ??= failure;
    if (failure.code === "CORRUPTION" || isIoError(error)) this.#onFault?.(failure);
    return failure;
  }

  #viewOf(snapshot: LevelSnapshot): KvView {
    // Without the encodings, every read would copy the options.
    const options = { snapshot, keyEncoding: "buffer", valueEncoding: "buffer" };
    return {
      get: (key) => {
        try {
          return this.#level.getSync(scratchKey(key), options);
        } catch (error) {
          throw this.#failRead(error);
        }
      },
      iterate: (range) => {
        snapshot.ref(); // throws if it is closed, where LevelDB would read freed memory
        snapshot.unref();
        return this.#iterators.open(range, snapshot);
      },
    };
  }
}
