/**
 * Snapshots for an engine that can keep the past only for the duration of one batch. After each batch, the log saves
 * the old rows of the written keys that an open snapshot covers. A snapshot reads the current state, and undoes the
 * later writes with those rows. All snapshots share the saved rows, so a write costs the same however many are open,
 * and nothing if none is.
 *
 * The rows are kept in segments, each of which is dropped whole once no snapshot is old enough to need it. Segments are
 * in memory up to a limit, and on disk beyond it.
 */
import { RheaError, type KeyRange } from "@rhea/common";
import type { KvIterator, KvRange, KvSnapshot, KvView } from "../engine.js";
import { RangeSet } from "../range-set.js";
import { OpenSnapshots, type OpenSnapshot } from "./open-snapshots.js";
import { MemoryScratchStore, type ScratchStore } from "./scratch-store.js";
import { Segment } from "./segment.js";

export interface UndoLogOptions {
  /** The engine's latest state. */
  readonly current: KvView;
  /** The memory for saved rows, which one slice can exceed. */
  readonly memoryBytes: number;
  /** Opens an empty store on disk. */
  readonly openSpill: () => Promise<ScratchStore>;
  /** Returns a function that is awaited between slices, and yields to the event loop when its time is used up. */
  readonly createYielder: () => () => Promise<void>;
}

/** Rows are saved in slices of at most this size. */
const SLICE = { keys: 64, bytes: 1 << 20 } as const;

const CLOSED = new RheaError("SNAPSHOT_EXPIRED", "the snapshot is closed");

export class UndoLog {
  readonly #options: UndoLogOptions;
  readonly #snapshots = new OpenSnapshots();
  /**
   * Oldest first. Invariant: every segment has a batch that some snapshot does not include. There are at most three.
   */
  #segments: Segment[] = [];
  /** The number of batches written. */
  #batches = 0;
  /** The batch that is being written or saved, with the state before it. */
  #pending: { readonly batch: number; readonly before: KvView } | undefined;
  /** Resolves when the dropped segments are gone. */
  #dropping: Promise<unknown> = Promise.resolve();

  constructor(options: UndoLogOptions) {
    this.#options = options;
  }

  /** Pins ranges as of the last batch whose `commit` has resolved. */
  snapshot(ranges: readonly KeyRange[]): KvSnapshot {
    const snapshot: OpenSnapshot = { keys: new RangeSet(ranges), batch: this.#batches };
    this.#snapshots.add(snapshot);
    return {
      get: (key) => this.#get(snapshot, key),
      iterate: (part) => this.#iterate(snapshot, part),
      close: async () => {
        this.#snapshots.end(snapshot, CLOSED);
        this.#dropUnused();
      },
    };
  }

  /**
   * Has `commit` write a batch with these keys, and saves their old rows from `before`, which must show the state
   * without the batch until this resolves. Call it for every batch, one at a time. If the rows cannot be saved, the
   * open snapshots end with SNAPSHOT_EXPIRED, and the write succeeds.
   */
  async record(keys: readonly string[], before: KvView, commit: () => Promise<void>): Promise<void> {
    this.#pending = { batch: this.#batches + 1, before };
    try {
      await commit();
      this.#batches++;
      await this.#save(keys, before).catch((error: unknown) => this.#expireAll(error));
    } catch (error) {
      this.#expireAll(error);
      throw error;
    } finally {
      this.#pending = undefined;
      this.#dropUnused();
    }
  }

  /** Those of `keys` whose old rows the next batch may have to save. */
  pinnedKeys(keys: readonly string[]): readonly string[] {
    return this.#snapshots.oldestBatch > this.#batches ? [] : keys.filter((key) => this.#snapshots.covers(key));
  }

  /** Closes all snapshots. No batch may be pending. */
  async close(): Promise<void> {
    this.#snapshots.endAll(CLOSED);
    this.#dropUnused();
    await this.#dropping;
  }

  #get(snapshot: OpenSnapshot, key: string): Buffer | undefined {
    requireOpen(snapshot);
    snapshot.keys.require(key);
    for (const segment of this.#segments) {
      const old = segment.lastBatch > snapshot.batch ? segment.find(key, snapshot.batch) : undefined;
      if (old !== undefined) return old.value;
    }
    return this.#baseOf(snapshot).get(key);
  }

  #iterate(snapshot: OpenSnapshot, range: KvRange): KvIterator {
    requireOpen(snapshot);
    snapshot.keys.require(range);
    const rows = this.#segments
      .filter(({ lastBatch }) => lastBatch > snapshot.batch)
      .reduceRight((newer, one) => one.undo(newer, range, snapshot.batch), this.#baseOf(snapshot).iterate(range));
    // The saved rows that it reads are kept only while the snapshot is open.
    const check = (): void => requireOpen(snapshot);
    return { next: (max) => rows.next(max).finally(check), close: () => rows.close() };
  }

  /** A state whose writes since the snapshot have all been saved. */
  #baseOf({ batch }: OpenSnapshot): KvView {
    return this.#pending !== undefined && batch < this.#pending.batch ? this.#pending.before : this.#options.current;
  }

  async #save(keys: readonly string[], before: KvView): Promise<void> {
    const isNeeded = (): boolean => this.#snapshots.oldestBatch < this.#batches;
    if (!isNeeded()) return;
    const covered = keys.filter((key) => this.#snapshots.covers(key));
    const maybeYield = this.#options.createYielder();
    const readOld = (key: string): Buffer | undefined => before.get(key);
    for (let at = 0; at < covered.length && isNeeded();) {
      const segment = await this.#writableSegment();
      const writes = new Map<string, Buffer | undefined>();
      let bytes = 0;
      for (const key of covered.slice(at, at + SLICE.keys)) {
        at++;
        if ((bytes += segment.save(key, readOld, this.#snapshots, writes)) >= SLICE.bytes) break;
      }
      if (writes.size > 0) await segment.store.write(writes);
      await maybeYield();
    }
  }

  /**
   * Returns the segment for the current batch. A sole segment that holds rows which no snapshot needs gets a successor,
   * so that it can be dropped even if there is never a moment without snapshots.
   */
  async #writableSegment(): Promise<Segment> {
    let memoryBytes = 0;
    for (const { store } of this.#segments) if (store instanceof MemoryScratchStore) memoryBytes += store.bytes;
    const isMemoryFull = memoryBytes >= this.#options.memoryBytes;
    let segment = this.#segments.at(-1);
    if (
      segment === undefined ||
      (segment.store instanceof MemoryScratchStore && isMemoryFull) ||
      (this.#segments.length === 1 && segment.firstBatch <= this.#snapshots.oldestBatch)
    ) {
      segment = new Segment(isMemoryFull ? await this.#options.openSpill() : new MemoryScratchStore(), this.#batches);
      this.#segments.push(segment);
    }
    segment.lastBatch = this.#batches;
    return segment;
  }

  /** Waits while a batch is pending, whose rows may be going into a segment. */
  #dropUnused(): void {
    if (this.#pending !== undefined || this.#segments.length === 0) return;
    const { oldestBatch } = this.#snapshots;
    const unused = this.#segments.filter(({ lastBatch }) => lastBatch <= oldestBatch);
    this.#segments = this.#segments.slice(unused.length);
    // A store that cannot be removed now is removed at the next start.
    for (const { store } of unused) this.#dropping = this.#dropping.then(() => store.close()).catch(() => undefined);
  }

  #expireAll(cause: unknown): void {
    const why = `the store could not keep the snapshot's rows: ${RheaError.from(cause).message}`;
    this.#snapshots.endAll(new RheaError("SNAPSHOT_EXPIRED", why, { cause }));
  }
}

function requireOpen({ ended }: OpenSnapshot): void {
  if (ended !== undefined) throw ended;
}
