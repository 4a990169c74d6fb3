/**
 * The ordered map that regions live in. Keys are Latin-1 strings (one char per byte), so `<` is unsigned byte order.
 */
import type { KeyRange } from "@rhea/common";

/** A key with its value, as iterators give them. */
export interface KvEntry {
  readonly key: string;
  readonly value: Buffer;
}

/** Which keys to scan. */
export interface KvRange extends KeyRange {
  /** From the greatest key down. Default false. */
  readonly reverse?: boolean;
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

/**
 * See {@link KvEngine.noteLargeRow}. Such rows are found in the key sample, so this must be at least its
 * `SAMPLE_BYTES`.
 */
export const LARGE_ROW_BYTES = 128 << 10;

/**
 * An ordered, durable key-value engine. Batches are atomic and durable in the order of the calls of
 * {@link KvEngine.write}: after a crash the state is that of a prefix of them which contains every resolved one. Every
 * engine passes `../testing/engine-suite.ts`.
 */
export interface KvEngine {
  /** Up to twice this many bytes of batches can be only in the engine's own log, where one can be lost silently. */
  readonly writeBufferBytes?: number | undefined;
  /** Reads a key, blocking. Callers must not change the result. */
  get(key: string): Buffer | undefined;
  /**
   * Loads rows without blocking, so that gets soon afterwards, also on snapshots, wait for no disk. Returns undefined
   * if all are cached. It affects only latency: it never rejects, and may stop after a few MiB. An engine that has all
   * rows in memory lacks it.
   */
  prefetch?(keys: readonly string[], priority: PrefetchPriority): Promise<void> | undefined;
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
   * Gives the disk space of what was deleted in [start, end) back now, in the background; without it that comes with
   * later writes, or not at all. An engine whose own log can silently lose a batch must also flush that log, because
   * `BatchMarkers` then deletes the markers that would reveal the loss.
   */
  reclaim(start: string, end: string): Promise<void>;
  /** Releases files; pending writes are finished. Idempotent. */
  close(): Promise<void>;
}
