/**
 * Tracks in memory which engine keys each revision of a replica wrote, for incremental backups. A revision that skips
 * `begin` discards the earlier history, so merges and raised revisions need no hook: they only force a full copy.
 */
import { firstWhere } from "@rhea/common";
import type { KvRange } from "../kv/engine.js";
import { KeyChunk } from "./key-chunk.js";
import type { TrackingBudget } from "./tracking-budget.js";

/** A region's chunks grow, so that thousands of rarely written regions stay cheap. */
const CHUNK_BYTES = { first: 128, largest: 8 << 10 } as const;

/** The chunks list all keys written after `fromRevision`. They may include keys of regions that have split off. */
export interface KeyHistory {
  readonly fromRevision: number;
  /** Oldest first. */
  readonly chunks: readonly KeyChunk[];
}

export class ChangedKeys {
  readonly #budget: TrackingBudget;
  /**
   * Invariant: they cover the revisions in (fromRevision, revision]. Running backups share the array, so it is only
   * appended to or replaced.
   */
  #chunks: KeyChunk[] = [];
  /**
   * The last chunk while it takes keys. It joins the budget only when finished, so that eviction never takes a region's
   * newest keys early.
   */
  #open: KeyChunk | undefined;
  #fromRevision = 0;
  #revision = 0;

  constructor(budget: TrackingBudget) {
    this.#budget = budget;
  }

  /**
   * Announces the region's next revision. All its keys must be added in the same event-loop iteration. Returns
   * undefined while the store tracks nothing.
   */
  begin(revision: number): Pick<ChangedKeys, "add" | "addRange"> | undefined {
    if (!this.#budget.isTracking) return undefined;
    this.#skipTo(revision - 1);
    this.#revision = revision;
    return this;
  }

  add(key: string): void {
    if (this.#open?.tryAppend(this.#revision, key) === true) return;
    const spareBytes = Math.min(CHUNK_BYTES.first * 2 ** this.#chunks.length, CHUNK_BYTES.largest);
    this.#startChunk(new KeyChunk(this.#revision, key, spareBytes));
  }

  /** Records that any row in a range of one namespace may have been written or deleted. */
  addRange(range: KvRange): void {
    this.#startChunk(new KeyChunk(this.#revision, range));
  }

  /** Takes over the history of the region that this one splits off from. */
  inherit(parent: ChangedKeys): void {
    parent.#finishChunk();
    this.#chunks = [...parent.#chunks];
    this.#fromRevision = parent.#fromRevision;
    this.#revision = parent.#revision;
  }

  /** `revision` is the region's current revision. */
  history(revision: number): KeyHistory {
    this.#skipTo(revision);
    this.#dropEvicted();
    return { fromRevision: this.#fromRevision, chunks: this.#chunks };
  }

  /** Discards the history up to `revision`, the region's current one. */
  clear(revision: number): void {
    this.#chunks = [];
    this.#open = undefined;
    this.#fromRevision = this.#revision = revision;
  }

  #skipTo(revision: number): void {
    if (revision !== this.#revision) this.clear(revision);
  }

  #startChunk(chunk: KeyChunk): void {
    this.#finishChunk();
    // Waiting until half are evicted keeps the cost of copying the array constant per chunk.
    if (this.#chunks[this.#chunks.length >> 1]?.isEvicted === true) this.#dropEvicted();
    this.#chunks.push((this.#open = chunk));
  }

  #finishChunk(): void {
    if (this.#open !== undefined) this.#budget.add(this.#open);
    this.#open = undefined;
  }

  #dropEvicted(): void {
    const count = firstWhere(this.#chunks, ({ isEvicted }) => !isEvicted);
    const newest = this.#chunks[count - 1];
    if (newest === undefined) return;
    this.#fromRevision = newest.lastRevision;
    this.#chunks = this.#chunks.slice(count);
  }
}
