/** The `leveldb` engine: classic-level behind the engine interface. Always `sync: true`, never `repair()`. */
import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { ClassicLevel, type ChainedBatch, type Iterator } from "classic-level";
import { RheaError, asBuffer, fromLatin1, toLatin1 } from "@rhea/common";
import type { KvBatch, KvEngine, KvEntry, KvIterator, KvRange, KvSnapshot } from "../kv/engine.js";
import { MAX_ROW_CACHE_BYTES, RowCache } from "../kv/row-cache.js";
import { FlushPacer } from "./flush-pacer.js";

/** How to open a directory. Sizes in bytes. */
export interface LevelKvOptions {
  readonly directory: string;
  /** Three quarters of it for recently used rows, the rest for uncompressed blocks; default 64 MiB. */
  readonly cacheBytes?: number;
  /** Writes kept in memory before a table file is written; default 64 MiB. */
  readonly writeBufferBytes?: number;
  /** Default true (snappy). */
  readonly compression?: boolean;
  /** Called soon after a memtable flush has started; only on Linux. */
  readonly onFlush?: (() => void) | undefined;
}

type Db = ClassicLevel<Buffer, Buffer>;
type LevelSnapshot = ReturnType<Db["snapshot"]>;

const MIB = 1 << 20;
/** Keys per batch of a range clear. */
const CLEAR_SLICE = 2_000;
/** A batch with this many keys empties the cache of rows. */
const NOTED_KEYS = 32_768;
/** Values up to this size are cached when they are written. Larger ones would evict many rows for little gain. */
const WRITE_THROUGH_BYTES = 512;

/**
 * The limit on concurrently running iterators. Each occupies a thread of Node's pool while it skips deleted keys, which
 * no row limit bounds. The raft log's fsync needs a thread too, or the store loses its leaderships.
 */
const READERS = Math.max(1, Math.floor(0.75 * (Number(process.env["UV_THREADPOOL_SIZE"]) || 4)) - 1);

/**
 * Opens (and makes, if absent) a LevelDB. Throws LOCKED if another process has it, CORRUPTION if it does not open,
 * DISK_FAILED else.
 */
export async function openLevelKv(options: LevelKvOptions): Promise<KvEngine> {
  await refuseOrphanedTables(options.directory);
  const { cacheBytes = 64 * MIB } = options;
  const rowCacheBytes = Math.min(Math.floor(0.75 * cacheBytes), MAX_ROW_CACHE_BYTES);
  const db: Db = new ClassicLevel<Buffer, Buffer>(options.directory, {
    keyEncoding: "buffer",
    valueEncoding: "buffer",
    cacheSize: cacheBytes - rowCacheBytes,
    writeBufferSize: options.writeBufferBytes ?? 64 * MIB,
    // A table is synced in one go, and the log's fsync waits for the disk meanwhile: 30 ms with 16 MiB.
    maxFileSize: 2 * MIB,
    compression: options.compression ?? true,
    // LevelDB memory-maps the first thousand files, and uses at most a fifth of the process's file descriptors for the
    // rest.
    maxOpenFiles: 8_000,
  });
  try {
    await db.open();
  } catch (error) {
    throw openError(options.directory, error);
  }
  return new LevelKv(db, options, new RowCache(rowCacheBytes));
}

/**
 * LevelDB takes a directory without CURRENT for a new one: it would delete all tables, and continue with what its log
 * has.
 */
async function refuseOrphanedTables(directory: string): Promise<void> {
  const file = `${directory}/CURRENT`;
  if (existsSync(file)) return;
  // Errors can be ignored here: opening creates a missing directory, and reports an unreadable one.
  const names = await readdir(directory).catch(() => []);
  if (!names.some((name) => /\.(ldb|sst)$/.test(name))) return;
  throw new RheaError(
    "CORRUPTION",
    `${file} is missing, but tables are there; replace this store, do not repair the files`,
    {
      details: { file },
    },
  );
}

/** One buffer for each length of a short key. */
const SCRATCH_KEYS = Array.from({ length: 64 }, (_, length) => Buffer.allocUnsafeSlow(length));

/** Encodes a key into a buffer that the next call may overwrite. Only for LevelDB calls that do not keep the buffer. */
function scratchKey(key: string): Buffer {
  const bytes = SCRATCH_KEYS[key.length];
  if (bytes === undefined) return fromLatin1(key);
  for (let i = 0; i < key.length; i++) bytes[i] = key.charCodeAt(i);
  return bytes;
}

class LevelBatch implements KvBatch {
  readonly chained: ChainedBatch<Db, Buffer, Buffer>;
  /** The written keys, with the values that are worth caching. Undefined: too many to keep. */
  rows: Map<string, Uint8Array | undefined> | undefined = new Map();

  constructor(chained: ChainedBatch<Db, Buffer, Buffer>) {
    this.chained = chained;
  }

  put(key: string, value: Uint8Array): void {
    this.#note(key, value.length <= WRITE_THROUGH_BYTES ? value : undefined);
    this.chained.put(scratchKey(key), asBuffer(value));
  }

  delete(key: string): void {
    this.#note(key, undefined);
    this.chained.del(scratchKey(key));
  }

  #note(key: string, value: Uint8Array | undefined): void {
    if (this.rows?.set(key, value).size === NOTED_KEYS) this.rows = undefined;
  }
}

class LevelKv implements KvEngine {
  readonly #db: Db;
  readonly #directory: string;
  /** Invariant: it agrees with LevelDB, except for the keys of the batches that are being written. */
  readonly #rows: RowCache;
  readonly #pacer: FlushPacer;
  readonly #writing = new Set<LevelBatch>();
  /** Whether batches have overlapped since none was being written. LevelDB may apply those in any order. */
  #hasOverlap = false;
  #readers = 0;
  readonly #waitingReaders: (() => void)[] = [];

  constructor(db: Db, { directory, onFlush }: LevelKvOptions, rows: RowCache) {
    this.#rows = rows;
    this.#db = db;
    this.#directory = directory;
    this.#pacer = new FlushPacer(directory, onFlush);
  }

  get(key: string): Buffer | undefined {
    const isCacheable = !this.#isBeingWritten(key);
    const known = isCacheable ? this.#rows.get(key) : undefined;
    if (known !== undefined) return known;
    const value = this.#read(() => this.#db.getSync(scratchKey(key)));
    if (value !== undefined && isCacheable) this.#rows.put(key, value);
    return value;
  }

  batch(): KvBatch {
    return new LevelBatch(this.#db.batch());
  }

  async write(batch: KvBatch): Promise<void> {
    if (!(batch instanceof LevelBatch)) throw new RheaError("INTERNAL", "a batch of another engine was written");
    this.#hasOverlap = this.#writing.size > 0;
    this.#writing.add(batch);
    try {
      await batch.chained.write({ sync: true });
      this.#updateCache(batch);
      void this.#pacer.check();
    } catch (error) {
      this.#rows.clear();
      throw this.#failed("write a batch", error);
    } finally {
      this.#writing.delete(batch);
    }
  }

  iterate(range: KvRange): KvIterator {
    return this.#iterate(range, undefined);
  }

  snapshot(): KvSnapshot {
    const snapshot = this.#db.snapshot();
    // Without the encodings, every read would copy the options.
    const options = { snapshot, keyEncoding: "buffer", valueEncoding: "buffer" };
    return {
      get: (key) => this.#read(() => this.#db.getSync(scratchKey(key), options)),
      iterate: (range) => this.#iterate(range, snapshot),
      close: () => snapshot.close(),
    };
  }

  async clearRange(start: string, end: string): Promise<void> {
    const keys = this.#db.keys({ ...bounds({ start, end }), fillCache: false });
    try {
      for (;;) {
        const slice = await keys.nextv(CLEAR_SLICE);
        if (slice.length === 0) return;
        const batch = this.batch();
        for (const key of slice) batch.delete(toLatin1(key));
        await this.write(batch);
      }
    } catch (error) {
      throw this.#failed("clear a range", error);
    } finally {
      await keys.close();
    }
  }

  async reclaim(start: string, end: string): Promise<void> {
    try {
      await this.#pacer.release();
      await this.#db.compactRange(fromLatin1(start), lastOf(end));
    } catch (error) {
      throw this.#failed("compact a range", error);
    } finally {
      await this.#pacer.release();
    }
  }

  async close(): Promise<void> {
    this.#rows.clear();
    await Promise.all([this.#db.close(), this.#pacer.close()]);
  }

  #isBeingWritten(key: string): boolean {
    for (const { rows } of this.#writing) if (rows?.has(key) ?? true) return true;
    return false;
  }

  #updateCache({ rows }: LevelBatch): void {
    if (rows === undefined || this.#db.status !== "open") {
      this.#rows.clear();
      return;
    }
    rows.forEach((value, key) => {
      if (value === undefined || this.#hasOverlap) this.#rows.forget(key);
      else this.#rows.put(key, value);
    });
  }

  #iterate(range: KvRange, snapshot: LevelSnapshot | undefined): KvIterator {
    const iterator: Iterator<Db, Buffer, Buffer> = this.#db.iterator({
      ...bounds(range),
      reverse: range.reverse ?? false,
      highWaterMarkBytes: 256 * 1024,
      ...(snapshot === undefined ? {} : { snapshot }),
    });
    return {
      next: async (max) => {
        let rows: [Buffer, Buffer][];
        if (++this.#readers > READERS) await new Promise<void>((resolve) => this.#waitingReaders.push(resolve));
        try {
          rows = await iterator.nextv(max);
        } catch (error) {
          throw readError(this.#directory, error);
        } finally {
          this.#readers--;
          this.#waitingReaders.shift()?.();
        }
        return rows.map(([key, value]): KvEntry => ({ key: toLatin1(key), value }));
      },
      close: () => iterator.close(),
    };
  }

  #read(get: () => Buffer | undefined): Buffer | undefined {
    try {
      return get();
    } catch (error) {
      throw readError(this.#directory, error);
    }
  }

  #failed(what: string, error: unknown): RheaError {
    return new RheaError(
      "DISK_FAILED",
      `${this.#directory}: could not ${what}: ${messageOf(error)}; the process must stop`,
      {
        cause: error,
      },
    );
  }
}

/** An explicit end key for a compaction. A run of 0xff bytes sorts after every stored key. */
const lastOf = (end: string): Buffer => (end === "" ? Buffer.alloc(16, 0xff) : fromLatin1(end));

function bounds(range: KvRange): { gte: Buffer; lt?: Buffer } {
  const gte = fromLatin1(range.start);
  return range.end === "" ? { gte } : { gte, lt: fromLatin1(range.end) };
}

function codeOf(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : "";
}

function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? `${error.message}: ${error.cause.message}` : error.message;
}

function readError(directory: string, error: unknown): RheaError {
  const code = codeOf(error) === "LEVEL_CORRUPTION" ? "CORRUPTION" : "DISK_FAILED";
  return new RheaError(code, `${directory}: could not read: ${messageOf(error)}`, {
    cause: error,
    details: { file: directory },
  });
}

function openError(directory: string, error: unknown): RheaError {
  const inner = error instanceof Error && error.cause !== undefined ? error.cause : error;
  const code = codeOf(inner);
  if (code === "LEVEL_LOCKED") {
    return new RheaError("LOCKED", `${directory}: another process has this directory open; stop it first`, {
      cause: error,
    });
  }
  if (code === "LEVEL_CORRUPTION") {
    return new RheaError(
      "CORRUPTION",
      `${directory}: ${messageOf(error)}; replace this store, do not repair the files`,
      {
        cause: error,
        details: { file: directory },
      },
    );
  }
  return new RheaError("DISK_FAILED", `${directory}: could not open: ${messageOf(error)}`, { cause: error });
}
