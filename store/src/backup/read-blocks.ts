/** Encodes a region's rows from a backup snapshot as row blocks: all of them, or the changes since a revision. */
import { RowBlockWriter, firstWhere, intersection, isInRange, type Environment, type KeyRange } from "@rhea/common";
import { rowPrefixes } from "@rhea/proto";
import { SLICE_MS, nextTurn } from "../base/time-slices.js";
import { namespaceRange } from "../format/keys.js";
import { decodeEnvelope, expiryOf } from "../format/value-envelope.js";
import { inSlices, type KvRange, type KvSnapshot } from "../kv/engine.js";
import type { KeyHistory } from "../key-tracking/changed-keys.js";

/** In ascending order, because a full copy must be sorted by engine key. */
const NAMESPACES = rowPrefixes("restored", "resolved");
/** Just below a power of two, so that the last row seldom doubles the writer's buffer. */
const BLOCK_BYTES = 1_000_000;
const SLICE_ROWS = 1_024;
const PREFETCH_KEYS = 512;
const MIN_SLICE_MS = 0.25;
/**
 * On a saturated store, event-loop iterations are long. A slice grows with them, or reading would fall behind the
 * writes.
 */
const SLICE_PER_WAIT_RATIO = 0.3;
const READS_PER_CLOCK_CHECK = 8;
/** Beyond this many distinct keys, a key that was written repeatedly may be sent more than once. */
const MAX_REMEMBERED_KEYS = 1 << 17;

export interface PinnedRegion {
  readonly range: KeyRange;
  readonly revision: number;
  readonly history: KeyHistory;
}

/** Where the rows of a region that a backup holds lie in the engine. */
export function rangesToRead({ range }: PinnedRegion): KvRange[] {
  return NAMESPACES.map((namespace) => namespaceRange(namespace, range.start, range.end));
}

type Time = Pick<Environment, "clock" | "scheduler">;
type FullBlocks = AsyncGenerator<RowBlockWriter, void>;
/** Yields the full blocks and returns the last one, which may be empty. */
export type Blocks = AsyncGenerator<RowBlockWriter, RowBlockWriter | undefined>;

/** Throws CORRUPTION for a row that fails its checksum. */
export async function* readBlocks(
  env: Time,
  snapshot: KvSnapshot,
  region: PinnedRegion,
  sinceRevision: number | undefined,
): Blocks {
  const reader = new RegionReader(env, snapshot, region);
  yield* sinceRevision === undefined ? reader.all() : reader.changes(sinceRevision);
  return reader.takeBlock();
}

/** Every row comes from the snapshot, so changes need no order, and sending too many is harmless. */
class RegionReader {
  readonly #env: Time;
  readonly #snapshot: KvSnapshot;
  readonly #region: PinnedRegion;
  readonly #ranges: readonly KvRange[];
  #block = new RowBlockWriter();
  #sliceEndMs: number;

  constructor(env: Time, snapshot: KvSnapshot, region: PinnedRegion) {
    this.#env = env;
    this.#snapshot = snapshot;
    this.#region = region;
    this.#ranges = rangesToRead(region);
    this.#sliceEndMs = env.clock.monotonicMs() + MIN_SLICE_MS;
  }

  takeBlock(): RowBlockWriter {
    const block = this.#block;
    this.#block = new RowBlockWriter();
    return block;
  }

  async *all(): FullBlocks {
    for (const range of this.#ranges) yield* this.#scan(range);
  }

  async *changes(since: number): FullBlocks {
    const { history, revision } = this.#region;
    const chunks = history.chunks.slice(firstWhere(history.chunks, ({ lastRevision }) => lastRevision > since));
    const sent = new Set<string>();
    for (const chunk of chunks) {
      const keys = chunk.between(since, revision);
      if (keys === undefined) {
        // The chunk was evicted after the cut had promised it.
        for (const range of this.#ranges) yield* this.#replace(range);
        return;
      }
      if (sent.size > MAX_REMEMBERED_KEYS) sent.clear();
      for (const [at, key] of keys.entries()) {
        if (at % PREFETCH_KEYS === 0) await this.#prefetch(keys.slice(at, at + PREFETCH_KEYS), sent);
        if (sent.size === sent.add(typeof key === "string" ? key : JSON.stringify(key)).size) continue;
        if (typeof key !== "string") yield* this.#replace(key);
        else if (this.#owns(key)) this.#add(key, this.#snapshot.get(key));
        if (this.#block.byteLength >= BLOCK_BYTES) yield this.takeBlock();
        if (sent.size % READS_PER_CLOCK_CHECK === 0 && this.#isSliceOver()) await this.#nextSlice();
      }
      if (this.#isSliceOver()) await this.#nextSlice();
    }
  }

  async #prefetch(keys: readonly (string | KvRange)[], sent: ReadonlySet<string>): Promise<void> {
    const wanted = keys.filter((key) => typeof key === "string").filter((key) => !sent.has(key) && this.#owns(key));
    await this.#snapshot.prefetch?.(wanted, "normal");
  }

  #owns(key: string): boolean {
    return this.#ranges.some(({ start, end }) => isInRange(key, start, end));
  }

  /** Deletes the region's part of a range, and sends the rows that it has now. */
  async *#replace(range: KvRange): FullBlocks {
    for (const own of this.#ranges) {
      const { start, end } = intersection(range, own);
      if (start >= end) continue;
      this.#block.add({ kind: "deleteRange", start, end });
      yield* this.#scan({ start, end });
    }
  }

  async *#scan(range: KvRange): FullBlocks {
    for await (const rows of inSlices(this.#snapshot.iterate(range), SLICE_ROWS)) {
      for (const { key, value } of rows) {
        this.#add(key, value);
        if (this.#block.byteLength >= BLOCK_BYTES) yield this.takeBlock();
      }
      if (this.#isSliceOver()) await this.#nextSlice();
    }
  }

  #add(key: string, envelope: Buffer | undefined): void {
    if (envelope === undefined) this.#block.add({ kind: "delete", key });
    else this.#block.add({ kind: "put", key, value: decodeEnvelope(key, envelope), expiresAtMs: expiryOf(envelope) });
  }

  #isSliceOver(): boolean {
    return this.#env.clock.monotonicMs() >= this.#sliceEndMs;
  }

  async #nextSlice(): Promise<void> {
    const { clock, scheduler } = this.#env;
    const yieldedMs = clock.monotonicMs();
    await nextTurn(scheduler);
    const nowMs = clock.monotonicMs();
    this.#sliceEndMs = nowMs + Math.min(SLICE_MS, Math.max(MIN_SLICE_MS, SLICE_PER_WAIT_RATIO * (nowMs - yieldedMs)));
  }
}
