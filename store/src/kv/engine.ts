/**
 * The ordered map that regions live in. Keys are Latin-1 strings (one char per byte), so `<` is unsigned byte order.
 */
import type { KeyRange, RheaError } from "@rhea/common";

/** A key with its value, as iterators give them. */
export interface KvEntry {
  readonly key: string;
  /** It may be a view of its whole slice, and keep that alive. Copy what stays for long. */
  readonly value: Buffer;
  /** See {@link KvRange.withHidden}. */
  readonly isHidden?: boolean;
}

/** Which keys to scan. */
export interface KvRange extends KeyRange {
  /** From the greatest key down. Default false. */
  readonly reverse?: boolean;
  /**
   * Also gives the rows under a range tombstone that had to be read, marked `isHidden`, so that a page can end there.
   */
  readonly withHidden?: boolean;
}

/** Writes gathered to become durable together or not at all. */
export interface KvBatch {
  /** The value must not change until the batch is written. */
  put(key: string, value: Uint8Array): void;
  delete(key: string): void;
}

/** Scans a range of one consistent state, in slices that the caller bounds. */
export interface KvIterator {
  /** Resolves to the next 1..`max` entries, or none at the end. Not to be called again before it has resolved. */
  next(max: number): Promise<KvEntry[]>;
  close(): Promise<void>;
}

/** Gives an iterator's entries in slices of up to `max`, and closes it however the scan ends. */
export async function* inSlices(iterator: KvIterator, max: number): AsyncGenerator<KvEntry[]> {
  try {
    for (let rows = await iterator.next(max); rows.length > 0; rows = await iterator.next(max)) yield rows;
  } finally {
    await iterator.close();
  }
}

/** Like {@link inSlices}, for a long scan: another thread reads the next slice while the caller works on this one. */
export async function* inSlicesAhead(iterator: KvIterator, max: number): AsyncGenerator<KvEntry[]> {
  let next = iterator.next(max);
  try {
    for (let rows = await next; rows.length > 0; rows = await next) {
      next = iterator.next(max);
      // It may fail before it is awaited.
      next.catch(() => undefined);
      yield rows;
    }
  } finally {
    await Promise.allSettled([next]);
    await iterator.close();
  }
}

/** A readable state of an engine. */
export interface KvView {
  get(key: string): Buffer | undefined;
  iterate(range: KvRange): KvIterator;
}

/**
 * A consistent state of the engine at the moment it was taken. It and its iterators may be read until it is closed.
 * Reads throw SNAPSHOT_EXPIRED if the engine could not keep the state, as on a full disk.
 */
export interface KvSnapshot extends KvView, Pick<KvEngine, "prefetch"> {
  close(): Promise<void>;
}

/** `high` is for reads that other work waits for, such as those of apply. */
export type PrefetchPriority = "high" | "normal";

/** See {@link KvEngine.noteLargeRow}. The key sample has all such rows. */
export const LARGE_ROW_BYTES = 128 << 10;

/** An engine's disk use, in bytes after compression. It can be half a minute old. */
export interface SpaceUsage {
  readonly usedBytes: number;
  /** An estimate of what a full compaction would leave. The whole write buffer counts as live. */
  readonly liveBytes: number;
  /** The reclaimer's compactions since the engine opened. */
  readonly compactions: number;
  /** Whether a requested reclaim is unfinished. */
  readonly hasRequests: boolean;
  /** Why the last step failed. */
  readonly failure: RheaError | undefined;
}

/** Removes deleted and overwritten rows from an engine's files. It changes no readable state. */
export interface Reclaimer {
  /**
   * Does a bounded amount of work if any is due, or joins the step in progress. Call it once a second. Never rejects.
   */
  step(isShortOfSpace: boolean): Promise<void>;
  /** Has later steps reclaim a range, however little that gains. */
  request(range: KeyRange): void;
  /** Reports a client's scan. Dead rows in and next to scanned ranges are removed sooner. */
  noteScan(range: KeyRange): void;
  usage(): SpaceUsage;
}

/**
 * An ordered, durable key-value engine. Batches are atomic and durable in the order of the calls of
 * {@link KvEngine.write}: after a crash the state is that of a prefix of them which contains every resolved one. Every
 * engine passes `../testing/engine-suite.ts`.
 */
export interface KvEngine {
  /** Up to twice this many bytes of batches can be only in the engine's own log, where one can be lost silently. */
  readonly writeBufferBytes?: number | undefined;
  /** An engine that drops dead rows by itself has none. */
  readonly reclaimer?: Reclaimer | undefined;
  /**
   * Rejects with CORRUPTION when the engine finds that its files are damaged. Its owner must then stop at once, because
   * it takes no more writes, and reads may be wrong.
   * An engine that reads its files only when it opens lacks it.
   */
  readonly failed?: Promise<void> | undefined;
  /** Reads a key, blocking. Callers must not change the result. */
  get(key: string): Buffer | undefined;
  /**
   * Loads rows without blocking, so that gets soon afterwards, also on snapshots, wait for no disk. Returns undefined
   * if all are cached. It affects only latency: it never rejects, and may stop after a few MiB. An engine that has all
   * rows in memory lacks it.
   */
  prefetch?(keys: readonly string[], priority: PrefetchPriority): Promise<void> | undefined;
  /**
   * Like `prefetch`, but gives the rows instead of caching them. They do not follow later writes. Where one is
   * undefined, the caller gets it as usual. Ask for few bytes at a time, because writes wait for the read.
   */
  load?(keys: readonly string[]): Promise<readonly (Buffer | undefined)[]>;
  /** Names a stored row of {@link LARGE_ROW_BYTES} or more after a start, so that few are prefetched at once. */
  noteLargeRow?(key: string): void;
  /** How many more bytes it takes before writes stall; Infinity while its background work keeps up. */
  headroomBytes?(): number;
  batch(): KvBatch;
  /** Resolves when the batch is durable; a failure is final for the engine (`DISK_FAILED`). A batch is written once. */
  write(batch: KvBatch): Promise<void>;
  /** Scans the state of this moment. */
  iterate(range: KvRange): KvIterator;
  /**
   * Pins the state of this moment, which includes every resolved write. Only keys in `ranges` may be read, by default
   * all. Writes to them cost more while the snapshot is open.
   */
  snapshot(ranges?: readonly KeyRange[]): KvSnapshot;
  /**
   * Deletes [start, end) in slices, each a batch of its own, so that other work can run in between; durable when
   * resolved.
   */
  clearRange(start: string, end: string): Promise<void>;
  /**
   * Compacts [start, end) now, without the {@link Reclaimer}'s pacing or check for free space. An engine whose own log
   * can silently lose a batch must also flush that log, because `BatchMarkers` then deletes the markers that would
   * reveal the loss.
   */
  reclaim(start: string, end: string): Promise<void>;
  /** Releases files; pending writes are finished. Idempotent. */
  close(): Promise<void>;
}
