/**
 * A write-back buffer over the storage engine. Applied writes are readable at once, and are flushed in the background,
 * one atomic batch at a time, together with each region's apply state. After a crash, the raft log replays what was not
 * flushed.
 *
 * For example, with `-` for a deletion:
 *
 *                             current  sealed  engine                get(a)
 *     entry 11 puts a=2       a=2              a=1, applied 10       2
 *     a batch starts                   a=2     a=1, applied 10       2
 *     entry 12 deletes a      a=-      a=2     a=1, applied 10       undefined
 *     the batch is durable    a=-              a=2, applied 11       undefined
 *
 * A read takes the newest layer that has the key. After a crash at the last line, the region replays entry 12.
 */
import { RheaError, isInRange, type Scheduler, type TimerHandle } from "@rhea/common";
import {
  inSlices,
  type KvBatch,
  type KvEngine,
  type KvEntry,
  type KvIterator,
  type KvRange,
  type KvSnapshot,
  type PrefetchPriority,
} from "../kv/engine.js";
import { fillBatch, type LocalRecord } from "./fill-batch.js";
import { MapLayer, joinLayers, lowerBound, type Layer } from "./layer.js";
import { mergeIterator } from "./merged-iterator.js";
import type { BatchMarkers } from "./batch-markers.js";
import { HISTORY, INTENTS, POLICIES, TXN_RECORDS, VERSIONS } from "../format/keys.js";

export type { LocalRecord };

/** A region or changelog whose metadata is flushed atomically with its writes. */
export interface OverlayParticipant {
  readonly regionId: number;
  /**
   * Gives the local records (apply state, sessions, descriptor) as they are now, between two entries. Called once for
   * the batch that follows `markDirty`, which a `put` does not imply; the returned function is called when that batch
   * is durable.
   */
  collect(put: (key: string, value: LocalRecord) => void): () => void;
}

export interface OverlayOptions {
  readonly kv: KvEngine;
  readonly markers: BatchMarkers;
  /** Over this many bytes {@link Overlay.isFull}; over twice as many apply has to wait. */
  readonly maxBytes: number;
  /**
   * How long writes gather for a batch; 0: for one event-loop iteration. The log has them meanwhile, and each batch
   * costs an fsync.
   */
  readonly batchMs: number;
  /** A batch starts early after this many small writes. Overwrites count, so this bounds what a restart replays. */
  readonly batchWrites: number;
  readonly scheduler: Scheduler;
  /** Awaited between the slices in which a large batch is made. */
  readonly pause: () => Promise<void>;
  /** Awaited before a batch is written: entries may be applied before the local log has synced them. */
  readonly whenLogDurable?: () => Promise<void> | undefined;
  /** For metrics. Its result is called when the engine has written a batch. */
  readonly startWriteTimer?: () => () => void;
  /** Called once at the first failed batch: the process must stop. */
  readonly onFailed: (error: RheaError) => void;
}

/** A batch starts early when it holds `bytes`, or when `writtenBytes` were written, including overwritten values. */
const BATCH = { bytes: 2 << 20, writtenBytes: 32 << 20 } as const;

/** A value counts as one more write for each `bytes`, up to `max` in all. Large rows gain little from large batches. */
const WRITE_WEIGHT = { bytes: 256, max: 4 } as const;

/** The rows of a slice as a share of `batchWrites`, and the larger share if the next batch or a flush is waiting. */
const SLICE_RATIO = { usual: 1 / 4, hurried: 1 } as const;

/** Waiting layers are joined beyond this many, so that a lookup stays short while the disk is slow. */
const MAX_WAITING_LAYERS = 8;

/** Keys per batch of a range clear. */
const CLEAR_SLICE = 2_000;

/** What was deleted of a range. */
interface Cleared {
  readonly keys: number;
  readonly keyBytes: number;
}

/** The writes that are applied and not yet durable in the engine, over the engine. */
export class Overlay {
  readonly #kv: KvEngine;
  readonly #markers: BatchMarkers;
  readonly #maxBytes: number;
  readonly #batchMs: number;
  readonly #batchWrites: number;
  readonly #scheduler: Scheduler;
  readonly #startWriteTimer: OverlayOptions["startWriteTimer"];
  readonly #whenLogDurable: OverlayOptions["whenLogDurable"];
  readonly #pause: () => Promise<void>;
  readonly #onFailed: (error: RheaError) => void;
  /** All that is sealed and not durable, oldest first. */
  #sealed: readonly Layer[] = [];
  /** How many of the oldest sealed layers are being written; undefined if no batch is in flight. */
  #writing: number | undefined;
  #current = new MapLayer();
  /** What was put since the last batch started, including overwrites. `writes` is weighted. */
  #gathered = { writes: 0, bytes: 0 };
  #dirty = new Set<OverlayParticipant>();
  #failure: RheaError | undefined;
  /** Resolved by the batch that covers everything present when the caller asked. */
  #flushWaiters: { resolve: () => void; reject: (error: RheaError) => void }[] = [];
  #waitingApplies: (() => void)[] = [];
  #batches = 0;
  #fullCycles = 0;
  /** Whether the next batch starts without waiting for more writes. */
  #isDue = false;
  #timer: TimerHandle | undefined;

  constructor(options: OverlayOptions) {
    this.#kv = options.kv;
    this.#startWriteTimer = options.startWriteTimer;
    this.#markers = options.markers;
    this.#maxBytes = options.maxBytes;
    this.#batchMs = options.batchMs;
    this.#batchWrites = options.batchWrites;
    this.#scheduler = options.scheduler;
    this.#whenLogDurable = options.whenLogDurable;
    this.#pause = options.pause;
    this.#onFailed = options.onFailed;
  }

  /** Bytes not yet durable in the engine. */
  get bytes(): number {
    let bytes = this.#current.bytes;
    for (const layer of this.#sealed) bytes += layer.bytes;
    return bytes;
  }

  /** Whether new proposals must be refused. */
  get isFull(): boolean {
    return this.bytes > this.#maxBytes;
  }

  /** Whether the engine takes writes more slowly than they are applied. */
  get isBehind(): boolean {
    return this.bytes > this.#maxBytes / 4;
  }

  /** How many more bytes can be written before the engine stalls or this buffer is full; Infinity if both keep up. */
  get headroomBytes(): number {
    // The buffer drains as soon as the engine is free, so its space is used several times over.
    const own = this.isBehind ? 16 * (this.#maxBytes / 2 - this.bytes) : Infinity;
    return Math.min(own, this.#kv.headroomBytes?.() ?? Infinity);
  }

  /** Batches written so far. */
  get batches(): number {
    return this.#batches;
  }

  /** How many apply cycles ended with a full buffer. Sampling `isFull` would miss these short episodes. */
  get fullCycles(): number {
    return this.#fullCycles;
  }

  /** Reads a key as applied. */
  get(key: string): Buffer | undefined {
    if (this.#current.has(key)) return this.#current.get(key);
    for (let i = this.#sealed.length - 1; i >= 0; i--) {
      const layer = this.#sealed[i];
      if (layer?.has(key) === true) return layer.get(key);
    }
    return this.#kv.get(key);
  }

  /** See {@link KvEngine.prefetch}. */
  prefetch(keys: readonly string[], priority: PrefetchPriority): Promise<void> | undefined {
    return this.#kv.prefetch?.(
      keys.filter((key) => !this.isBuffered(key)),
      priority,
    );
  }

  /** Whether the key has a write that the engine may lack. */
  isBuffered(key: string): boolean {
    return this.#current.has(key) || this.#sealed.some((layer) => layer.has(key));
  }

  /**
   * Writes (undefined: deletes) a key. It becomes durable with the next batch; see {@link Overlay.scheduleFlush}. A
   * batch can start during any await, so writes that must be atomic, such as an entry's rows and its applied index,
   * need one synchronous step. The value is not copied and must not change.
   */
  put(key: string, value: Buffer | undefined): void {
    this.#current.put(key, value);
    const bytes = value?.length ?? 0;
    this.#gathered.writes += Math.min(1 + Math.floor(bytes / WRITE_WEIGHT.bytes), WRITE_WEIGHT.max);
    this.#gathered.bytes += bytes;
  }

  /** Adds a whole layer without copying it. The layer must not change afterwards. */
  putAll(layer: Layer): void {
    this.#seal();
    this.#sealed = [...this.#sealed, layer];
    this.requestFlush();
  }

  /** Records that a participant's local records have to go with the next batch. */
  markDirty(participant: OverlayParticipant): void {
    this.#dirty.add(participant);
  }

  /**
   * Attributes the next batch to a region without rewriting its metadata, so that losing the batch marks the region
   * corrupt.
   */
  attributeTo(regionId: number): void {
    this.markDirty({ regionId, collect: () => () => undefined });
  }

  /**
   * Records that the next batch makes `child` out of a part of `parent`, so that an earlier lost batch of the parent
   * marks both as corrupt. A merge passes its target as `child` and its source as `parent`.
   */
  markSplit(child: number, parent: number): void {
    this.#markers.markSplit(child, parent);
  }

  /**
   * Deletes a region's rows in a range, a slice at a time; durable when resolved. What `onSlice` puts goes into the
   * batch of those deletions.
   */
  async clearRange(regionId: number, range: KvRange, onSlice?: (rows: readonly KvEntry[]) => void): Promise<Cleared> {
    const cleared = { keys: 0, keyBytes: 0 };
    let deleted = 0;
    for await (const rows of inSlices(this.iterate(range), CLEAR_SLICE)) {
      onSlice?.(rows);
      for (const { key } of rows) {
        this.put(key, undefined);
        cleared.keyBytes += key.length;
      }
      cleared.keys += rows.length;
      this.attributeTo(regionId);
      deleted += rows.length;
      if (deleted < CLEAR_SLICE && (onSlice === undefined || this.bytes < BATCH.bytes)) continue;
      await this.flush();
      deleted = 0;
    }
    // These namespaces are nearly always empty, and are cleared after the others, which have flushed.
    const isRare = [HISTORY, VERSIONS, POLICIES, INTENTS, TXN_RECORDS].some((namespace) =>
      range.start.startsWith(namespace),
    );
    if (cleared.keys > 0 || !isRare) await this.flush();
    return cleared;
  }

  /**
   * Forgets a participant that is gone: its records are not written any more. Call it when deleting those records,
   * because collected records override puts in the same batch.
   */
  forget(participant: OverlayParticipant): void {
    this.#dirty.delete(participant);
  }

  /** Scans a range as applied at this moment. */
  iterate(range: KvRange): KvIterator {
    return mergeIterator(this.#sealedLayers(), this.#kv.iterate(range), range);
  }

  /** Reads keys of `ranges`, by default all, as applied at this moment, until it is closed. */
  pin(ranges?: readonly KvRange[]): KvSnapshot {
    return this.#pinWith(this.#sealedLayers(), this.#kv.snapshot(ranges));
  }

  /** Like {@link Overlay.pin}, for one range and a long time: it keeps only the `bytes` of buffered writes in it. */
  pinRange({ start, end }: KvRange): KvSnapshot & { readonly bytes: number } {
    // Flush soon, or every later pin would walk these writes again.
    if (this.#current.size > SLICE_RATIO.usual * this.#batchWrites) this.requestFlush();
    const own = new MapLayer();
    for (const layer of this.#sealed)
      for (let at = lowerBound(layer, start); at < layer.size && isInRange(layer.keyAt(at), start, end); at++)
        own.put(layer.keyAt(at), layer.get(layer.keyAt(at)));
    for (const [key, value] of this.#current.entries()) if (isInRange(key, start, end)) own.put(key, value);
    return { ...this.#pinWith([own], this.#kv.snapshot([{ start, end }])), bytes: own.bytes };
  }

  #pinWith(layers: readonly Layer[], below: KvSnapshot): KvSnapshot {
    return {
      get: (key) => (layers.findLast((layer) => layer.has(key)) ?? below).get(key),
      iterate: (range) => mergeIterator(layers, below.iterate(range), range),
      close: () => below.close(),
    };
  }

  /** Has the next batch begin at the next {@link Overlay.scheduleFlush}, or as soon after as it can. */
  requestFlush(): void {
    this.#isDue = true;
  }

  /** Call it after each apply cycle. Starts a flush if one is due, and otherwise schedules one. */
  scheduleFlush(): void {
    if (this.isFull) this.#fullCycles++;
    if (this.#isDue || this.#isBatchFull() || this.#batchMs === 0) this.#startBatch();
    else if (this.#timer === undefined && this.#hasWork()) {
      this.#timer = this.#scheduler.setTimer(this.#batchMs, () => {
        this.#isDue = true;
        this.#startBatch();
      });
    }
  }

  /** Resolves when everything put or marked so far is durable in the engine. Rejects with DISK_FAILED. */
  flush(): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (!this.#hasWork() && this.#writing === undefined) return Promise.resolve();
    const done = new Promise<void>((resolve, reject) => this.#flushWaiters.push({ resolve, reject }));
    this.#isDue = true;
    this.#startBatch();
    return done;
  }

  /**
   * Backpressure on apply: runs `apply` at once, or queues it while the buffer exceeds twice its limit or others are
   * queued.
   */
  whenWritable(apply: () => void | Promise<void>): void | Promise<void> {
    if (this.#waitingApplies.length === 0 && this.bytes <= 2 * this.#maxBytes) return apply();
    const run = async (): Promise<void> => {
      await apply();
    };
    return new Promise((resolve) => {
      this.#waitingApplies.push(() => resolve(run()));
    });
  }

  /** Seals the current layer, and returns all layers that the engine may lack, oldest first. They are immutable. */
  #sealedLayers(): readonly Layer[] {
    // Flush soon, or every later scan would merge and sort these layers again.
    if (this.#current.size > 0) this.requestFlush();
    this.#seal();
    return this.#sealed;
  }

  /** Whether enough has gathered for the next batch. */
  #isBatchFull(): boolean {
    const { writes, bytes } = this.#gathered;
    if (writes >= this.#batchWrites || bytes >= BATCH.writtenBytes) return true;
    return this.bytes >= Math.min(BATCH.bytes, this.#maxBytes / 2);
  }

  #hasWork(): boolean {
    return this.#current.size > 0 || this.#sealed.length > (this.#writing ?? 0) || this.#dirty.size > 0;
  }

  #seal(): void {
    if (this.#current.size === 0) return;
    const written = this.#sealed.slice(0, this.#writing ?? 0);
    const waiting = [...this.#sealed.slice(written.length), this.#current];
    this.#sealed = [...written, ...(waiting.length > MAX_WAITING_LAYERS ? joinLayers(waiting) : waiting)];
    this.#current = new MapLayer();
  }

  #startBatch(): void {
    if (this.#writing !== undefined || this.#failure !== undefined) return;
    this.#isDue = false;
    this.#gathered = { writes: 0, bytes: 0 };
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#seal();
    if (!this.#hasWork()) {
      this.#settleFlushes();
      return;
    }
    const layers = (this.#sealed = joinLayers(this.#sealed));
    this.#writing = layers.length;
    const batch = this.#kv.batch();
    const records = new Map<string, LocalRecord>();
    const regions: number[] = [];
    const durable: (() => void)[] = [];
    for (const participant of this.#dirty) {
      regions.push(participant.regionId);
      durable.push(participant.collect((key, value) => records.set(key, value)));
    }
    this.#dirty = new Set();
    durable.push(this.#markers.mark(batch, regions, this.bytes));
    const flushes = this.#flushWaiters;
    this.#flushWaiters = [];
    this.#write(batch, layers, records, flushes.length > 0).then(
      () => {
        this.#batches++;
        this.#sealed = this.#sealed.slice(layers.length);
        this.#writing = undefined;
        for (const done of durable) done();
        for (const { resolve } of flushes) resolve();
        this.#applyWaiting();
        this.scheduleFlush();
      },
      (error: unknown) => this.#fail(error, flushes),
    );
  }

  async #write(
    batch: KvBatch,
    layers: readonly Layer[],
    records: ReadonlyMap<string, LocalRecord>,
    isAwaited: boolean,
  ): Promise<void> {
    const rows = (): number => {
      const isNextWaiting = this.#flushWaiters.length > 0 || this.#gathered.writes >= this.#batchWrites;
      const isHurried = isAwaited || isNextWaiting || this.bytes > 2 * BATCH.bytes;
      return Math.ceil(this.#batchWrites * (isHurried ? SLICE_RATIO.hurried : SLICE_RATIO.usual));
    };
    await fillBatch(batch, layers, records, { rows, pause: this.#pause });
    if (this.#whenLogDurable !== undefined) await this.#whenLogDurable();
    const stopTimer = this.#startWriteTimer?.();
    await this.#kv.write(batch);
    stopTimer?.();
  }

  #settleFlushes(): void {
    const flushes = this.#flushWaiters;
    this.#flushWaiters = [];
    for (const { resolve } of flushes) resolve();
  }

  /** Runs queued applies until the buffer is full again. */
  #applyWaiting(): void {
    while (!this.isFull) {
      const apply = this.#waitingApplies.shift();
      if (apply === undefined) return;
      apply();
    }
  }

  #fail(error: unknown, flushes: readonly { reject: (error: RheaError) => void }[]): void {
    const cause = RheaError.from(error);
    this.#failure =
      cause.code === "DISK_FAILED" || cause.code === "CORRUPTION"
        ? cause
        : new RheaError("DISK_FAILED", `the key-value engine failed: ${cause.message}; the process must stop`, {
            cause,
          });
    for (const { reject } of [...flushes, ...this.#flushWaiters]) reject(this.#failure);
    this.#flushWaiters = [];
    this.#onFailed(this.#failure);
  }
}
