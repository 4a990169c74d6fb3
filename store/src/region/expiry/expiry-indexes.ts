/**
 * The expiry indexes of a store's replicas (docs/internals/expiry-and-locks.md). They are local, and may differ between
 * the replicas of a region. An entry may be stale or outside the region's range, so readers check its row.
 */
import type { KeyRange } from "@rhea/common";
import { decodeExpiryIndex, decodeExpiryRun } from "../../format/expiry-index.js";
import type { ExpiryEntry, ExpiryIndexRecord } from "../../format/expiry-index.js";
import { EXPIRY_INDEX_RANGE, expiryIndexKey, expiryRunKey, expiryRunsRange, sequenceOfKey } from "../../format/keys.js";
import { encodeJsonRecord } from "../../format/region-record.js";
import { expiryOf } from "../../format/value-envelope.js";
import { inSlices, type KvView } from "../../kv/engine.js";
import type { Overlay } from "../../overlay/overlay.js";
import type { ExpiryHint } from "./expiry-hint.js";
import { IndexRun } from "./index-run.js";

/** A rebuild is due beyond this many entries. It reads each row at most once, so its cost per write is constant. */
const MAX_ENTRIES = { base: 16_384, perLiveRow: 3 } as const;

interface Index {
  readonly regionId: number;
  /** Oldest first. New entries go to the last. */
  runs: readonly IndexRun[];
  /** Invariant: if set, each row with a TTL has an entry with its expiry, which is not below the region's hint. */
  isComplete: boolean;
  /** The entries that the last build left. Not stored. */
  builtEntries: number;
}

interface IndexedRegion {
  readonly regionId: number;
  readonly expiries: ExpiryHint;
}

/** Fills a new run, which replaces the older ones at `finish`. Neither method may be called once it is cancelled. */
export interface IndexBuild {
  isCancelled(): boolean;
  add(entry: ExpiryEntry): void;
  finish(): void;
}

/** All changes are stored with the overlay's next batch. A region without TTLs has no index. */
export class ExpiryIndexes {
  /** The ranges of runs that no index includes. Their rows may be deleted once the overlay has been flushed. */
  readonly garbage: KeyRange[] = [];
  readonly #kv: KvView;
  readonly #overlay: Overlay;
  readonly #indexes = new Map<number, Index>();
  #nextRunId = 0;

  constructor(kv: KvView, overlay: Overlay) {
    this.#kv = kv;
    this.#overlay = overlay;
  }

  /** Call it once, before any peer starts. Throws CORRUPTION. */
  async load(): Promise<void> {
    const loaded = new Map<number, IndexRun>();
    for await (const rows of inSlices(this.#kv.iterate(EXPIRY_INDEX_RANGE), 500))
      for (const { key, value } of rows) {
        try {
          this.#loadIndex(sequenceOfKey(key), decodeExpiryIndex(value), loaded);
        } catch {
          this.#overlay.put(key, undefined); // a damaged index is built again from the rows
        }
      }
    const iterator = this.#kv.iterate({ ...expiryRunsRange(0, Number.MAX_SAFE_INTEGER), reverse: true });
    const [last] = await iterator.next(1).finally(() => iterator.close());
    this.#nextRunId = last === undefined ? 0 : sequenceOfKey(last.key) + 1;
    let from = 0;
    for (const id of [...loaded.keys(), this.#nextRunId].sort((a, b) => a - b)) {
      if (from < id) this.garbage.push(expiryRunsRange(from, id));
      from = id + 1;
    }
  }

  #loadIndex(regionId: number, { runIds, isComplete }: ExpiryIndexRecord, loaded: Map<number, IndexRun>): void {
    const runs = runIds.flatMap((id) => {
      const record = this.#kv.get(expiryRunKey(id));
      if (record === undefined) return [];
      const run = loaded.getOrInsertComputed(id, () => new IndexRun(id, regionId, decodeExpiryRun(record).entryCount));
      run.references++;
      return run;
    });
    this.#indexes.set(regionId, { regionId, runs, isComplete, builtEntries: 0 });
    // Only a lost engine batch leaves an index without one of its runs.
    if (runs.length < runIds.length) this.drop(regionId);
  }

  regionIds(): number[] {
    return [...this.#indexes.keys()];
  }

  isComplete(regionId: number): boolean {
    return this.#indexes.get(regionId)?.isComplete === true;
  }

  /** Whether the index is incomplete, shared since a split, or mostly stale. `rowCount`: of the region, roughly. */
  needsBuild(regionId: number, rowCount: number): boolean {
    const index = this.#indexes.get(regionId);
    if (index?.isComplete !== true || index.runs.length > 1) return true;
    const limit = MAX_ENTRIES.base + MAX_ENTRIES.perLiveRow * Math.max(rowCount, index.builtEntries);
    return index.runs.some(({ entryCount }) => entryCount > limit);
  }

  /** Records a written row in the region's index and hint. */
  onWrite({ regionId, expiries }: IndexedRegion, key: string, envelope: Buffer): void {
    const expiresAt = expiryOf(envelope);
    if (expiresAt === Infinity) return;
    let index = this.#indexes.get(regionId);
    if (index === undefined && expiries.earliest === undefined) this.#addRun((index = this.#create(regionId, true)));
    if (index !== undefined) this.#append(index, { key, expiresAt });
    expiries.note(expiresAt);
  }

  /** Lets a split's children share the parent's runs. Each region appends to a new run of its own. */
  onSplit(parentId: number, children: readonly IndexedRegion[]): void {
    const parent = this.#indexes.get(parentId);
    if (parent?.isComplete !== true) return;
    for (const { regionId } of children) this.#addRun(this.#create(regionId, true), parent.runs);
    this.#addRun(parent);
  }

  /** Starts a build from the region's rows. Until it finishes, the index serves as before. Requires `isEnabled`. */
  beginBuild(regionId: number): IndexBuild {
    const index = this.#indexes.get(regionId) ?? this.#create(regionId, false);
    const run = this.#addRun(index);
    return {
      isCancelled: () => index.runs.at(-1) !== run,
      add: (entry) => this.#append(index, entry),
      finish: () => {
        index.isComplete = true;
        index.builtEntries = run.entryCount;
        this.#setRuns(index, [run]);
      },
    };
  }

  /** Removes the region's index, if it has one. */
  drop(regionId: number): void {
    const index = this.#indexes.get(regionId);
    if (index === undefined) return;
    this.#indexes.delete(regionId);
    this.#setRuns(index, []);
  }

  /**
   * Gives the entries that expire in [from, until], and some later ones including the next, in no order. It reads the
   * index as of the first iteration. Throws CORRUPTION.
   */
  async *read(regionId: number, from: number, until: number): AsyncGenerator<ExpiryEntry[]> {
    const reads = this.#indexes.get(regionId)?.runs.map((run) => run.read(this.#kv, from, until)) ?? [];
    try {
      for (const { chunks } of reads)
        for await (const entries of chunks) yield entries.filter(({ expiresAt }) => expiresAt >= from);
    } finally {
      for (const { iterator } of reads) await iterator.close();
    }
  }

  #create(regionId: number, isComplete: boolean): Index {
    this.drop(regionId);
    const index: Index = { regionId, runs: [], isComplete, builtEntries: 0 };
    this.#indexes.set(regionId, index);
    return index;
  }

  #append({ runs }: Index, entry: ExpiryEntry): void {
    const run = runs.at(-1);
    if (run === undefined) return;
    run.append(entry);
    this.#overlay.markDirty(run);
  }

  #addRun(index: Index, older = index.runs): IndexRun {
    const run = new IndexRun(this.#nextRunId++, index.regionId, 0);
    this.#overlay.markDirty(run);
    this.#setRuns(index, [...older.filter(({ entryCount }) => entryCount > 0), run]);
    return run;
  }

  #setRuns(index: Index, runs: readonly IndexRun[]): void {
    for (const run of runs) run.references++;
    for (const run of index.runs) {
      if (--run.references > 0) continue;
      this.#overlay.forget(run);
      this.garbage.push(expiryRunsRange(run.id, run.id + 1));
    }
    index.runs = runs;
    const record: ExpiryIndexRecord = { runIds: runs.map(({ id }) => id), isComplete: index.isComplete };
    this.#overlay.put(expiryIndexKey(index.regionId), runs.length === 0 ? undefined : encodeJsonRecord(record));
  }
}
