/**
 * Creates a store's range tombstones and purges them in the background: deletes the hidden rows, compacts their range,
 * and removes the tombstone, a piece at a time. See docs/internals/range-deletion.md.
 *
 * A part of a tombstone is removed only after its hidden rows are durably deleted, so a crash repeats work but never
 * brings a row back. Writes and further range deletions continue during the purge.
 */
import { RheaError, isInRange, type KeyRange } from "@rhea/common";
import type { DiskSpace } from "@rhea/raft";
import type { StoreEnvironment } from "../base/api.js";
import { createBackgroundYielder, eachInSlices, nextTurn } from "../base/time-slices.js";
import { DATA, namespaceRange, rangeTombstoneKey } from "../format/keys.js";
import { encodeTombstone } from "../format/range-tombstone.js";
import { inSlices, type KvEntry } from "../kv/engine.js";
import { RangeSet } from "../kv/range-set.js";
import type { Overlay } from "../overlay/overlay.js";
import type { FilteredKv } from "./filtered-kv.js";
import { hidesKey, hidesRow, type Tombstone } from "./tombstone-set.js";
import { partsToRead } from "./visible-rows.js";
import { WrittenKeys } from "./written-keys.js";

/** What is read for one batch of deletions. */
const SLICE = { rows: 4_096, bytes: 4 << 20 } as const;
const READ_ROWS = 512;
/** The rows deleted between two compactions. Deleting takes space until then, so a full disk gets smaller pieces. */
const PIECE_BYTES = { usual: 32 << 20, shortOfSpace: 4 << 20 } as const;
/** A compaction flushes the memtable, so less than this is left to the engine's own compactions. */
const MIN_COMPACTED_BYTES = 1 << 20;
/** With more tombstones than this, the purge is falling behind and no longer sleeps. */
const MAX_PACED_TOMBSTONES = 256;
const RETRY_MS = 60_000;
/** LevelDB keeps compacted tables that a scan was reading until its next flush, so one follows after this time. */
const FINAL_FLUSH_MS = 30_000;
/** The revision of a tombstone whose range only awaits its compaction. */
const HIDES_NOTHING = -1;

interface Dependencies {
  readonly env: Pick<StoreEnvironment, "clock" | "scheduler" | "logger">;
  readonly kv: FilteredKv;
  readonly overlay: Overlay;
  /** The store's regions in a range of user keys. */
  readonly regionsIn: (range: KeyRange) => readonly { readonly regionId: number }[];
  readonly space: () => DiskSpace;
}

/** A part of a tombstone whose hidden rows, of this many bytes, are durably deleted. */
interface Purged extends Tombstone {
  readonly bytes: number;
}

/** Ranges are of engine keys, except where noted. */
export class RangeTombstones {
  readonly #store: Dependencies;
  /** Where the purge continues. It wraps around, so that a range that is deleted often starves no other. */
  #cursor = "";
  #purging: Promise<void> | undefined;
  #retryAtMs = -Infinity;
  /** When the memtable is flushed, if there is nothing to purge by then. */
  #finalFlushAtMs = Infinity;
  #hasFlushedMemtable = false;
  #isClosed = false;

  constructor(store: Dependencies) {
    this.#store = store;
  }

  get count(): number {
    return this.#store.kv.tombstones.all.length;
  }

  /**
   * Hides all values in a range, durably with the next batch. The overlay must hold no write to the range, and
   * `revision` must be that of its region.
   */
  add({ start, end }: KeyRange, revision: number): void {
    if (start < end) this.#replace({ start, end }, [{ start, end, revision, written: new WrittenKeys() }]);
  }

  overlaps(range: KeyRange): boolean {
    return this.#store.kv.tombstones.overlapping(range).length > 0;
  }

  /** The rows, hidden or not, that a scan of the range has to read from the engine. */
  async *rowsToScan(range: KeyRange): AsyncGenerator<KvEntry[]> {
    const { tombstones, unfiltered } = this.#store.kv;
    for (const part of partsToRead(tombstones, range)) yield* inSlices(unfiltered.iterate(part), READ_ROWS);
  }

  /**
   * Deletes the hidden rows in a range of user keys now, so that it can take rows of any revision. Call it before
   * another history is written there. Rejects with SHUTTING_DOWN, CORRUPTION or DISK_FAILED.
   */
  async evacuate({ start, end }: KeyRange): Promise<void> {
    const { env, kv } = this.#store;
    for (const tombstone of kv.tombstones.within(namespaceRange(DATA, start, end))) {
      if (tombstone.revision === HIDES_NOTHING) continue;
      const purged = await this.#deleteHidden(tombstone, Infinity, () => nextTurn(env.scheduler));
      for (const part of this.#unchangedParts(purged)) this.#replace(part, [{ ...part, revision: HIDES_NOTHING }]);
    }
  }

  /** Called once a second. Starts the purge, unless it is running. */
  tick(): void {
    const { clock, logger } = this.#store.env;
    // A memtable flush that finds no space ends the process.
    if (this.#store.space() === "none") return;
    const dueAtMs = this.count > 0 ? this.#retryAtMs : this.#finalFlushAtMs;
    if (this.#purging !== undefined || clock.monotonicMs() < dueAtMs) return;
    this.#purging = (this.count > 0 ? this.#purge() : this.#flushMemtable())
      .catch((thrown: unknown) => {
        if (this.#isClosed) return;
        const { code, message } = RheaError.from(thrown);
        logger.log("warn", `could not free the space of a deleted range, retrying in a minute: ${message}`, { code });
        this.#retryAtMs = clock.monotonicMs() + RETRY_MS;
      })
      .finally(() => (this.#purging = undefined));
  }

  /** Waits for the batch or compaction in progress. The next start resumes the purge. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#purging;
  }

  async #purge(): Promise<void> {
    const { env, overlay, space } = this.#store;
    const maybeSleep = createBackgroundYielder(env.clock, env.scheduler);
    const pause = (): Promise<void> =>
      space() !== "enough" || this.count > MAX_PACED_TOMBSTONES ? nextTurn(env.scheduler) : maybeSleep();
    // A new LevelDB puts its first table in the last level, where rows and their deletions would stay side by side.
    if (!this.#hasFlushedMemtable) await this.#flushMemtable();
    while (this.count > 0) {
      const piece = await this.#deletePiece(pause);
      if (space() === "none") return;
      await this.#compact(piece);
      for (const purged of piece) for (const part of this.#unchangedParts(purged)) this.#replace(part, []);
      await overlay.flush();
    }
  }

  async #flushMemtable(): Promise<void> {
    this.#finalFlushAtMs = Infinity;
    await this.#store.kv.reclaim(DATA, DATA);
    this.#hasFlushedMemtable = true;
  }

  async #deletePiece(pause: () => Promise<void>): Promise<Purged[]> {
    const { kv, space } = this.#store;
    const ahead = kv.tombstones.within({ start: this.#cursor, end: "" });
    const piece: Purged[] = [];
    let leftBytes = space() !== "enough" ? PIECE_BYTES.shortOfSpace : PIECE_BYTES.usual;
    for (const tombstone of ahead.length > 0 ? ahead : kv.tombstones.all) {
      this.#cursor = tombstone.end; // after an error, the others go first
      const purged = await this.#deleteHidden(tombstone, leftBytes, pause);
      this.#cursor = purged.end;
      piece.push(purged);
      if ((leftBytes -= purged.bytes) <= 0) break;
    }
    return piece;
  }

  /** Deletes hidden rows from the tombstone's start, until its end or about `maxBytes`. */
  async #deleteHidden(tombstone: Tombstone, maxBytes: number, pause: () => Promise<void>): Promise<Purged> {
    let [start, bytes] = [tombstone.revision === HIDES_NOTHING ? tombstone.end : tombstone.start, 0];
    while (start < tombstone.end && bytes < maxBytes) {
      this.#requireOpen();
      const slice = await this.#findHidden({ ...tombstone, start });
      await this.#store.overlay.prefetch(
        slice.keys.filter((key) => !hidesKey(tombstone, key)),
        "normal",
      );
      await this.#deleteAbsent(slice.keys, slice);
      await pause();
      start = slice.end;
      bytes += slice.bytes;
    }
    return { ...tombstone, end: start, bytes };
  }

  /** A key may have been written since it was found. Deleting only those that read as absent changes no state. */
  async #deleteAbsent(keys: readonly string[], range: KeyRange): Promise<void> {
    const { env, overlay } = this.#store;
    // A batch can start at every pause.
    const attribute = (): void => this.#attribute(range);
    const step = (key: string, at: number): void => {
      if (overlay.get(key) === undefined) overlay.put(key, undefined);
      if (at === keys.length - 1) attribute();
    };
    await eachInSlices(env, keys, step, attribute);
    await overlay.flush();
  }

  /** Reads the first slice of a tombstone. A longer-lived iterator would keep compacted tables on the disk. */
  async #findHidden(tombstone: Tombstone): Promise<KeyRange & { readonly keys: string[]; readonly bytes: number }> {
    const { start, end } = tombstone;
    const keys: string[] = [];
    let [bytes, readRows, readBytes] = [0, 0, 0];
    for await (const rows of inSlices(this.#store.kv.unfiltered.iterate({ start, end }), READ_ROWS)) {
      for (const { key, value } of rows) {
        if (hidesRow(tombstone, key, value)) {
          keys.push(key);
          bytes += key.length + value.length;
        }
        readBytes += key.length + value.length;
        if (++readRows >= SLICE.rows || readBytes >= SLICE.bytes) return { start, end: `${key}\0`, keys, bytes };
      }
    }
    return { start, end, keys, bytes };
  }

  async #compact(piece: readonly Purged[]): Promise<void> {
    const { env, kv, space } = this.#store;
    for (const { start, end } of new RangeSet(piece).ranges) {
      const parts = piece.filter((part) => isInRange(part.start, start, end));
      const bytes = parts.reduce((sum, part) => sum + part.bytes, 0);
      // An earlier process, or the removal of a replica, may have deleted any number of rows.
      const isSizeUnknown = parts.some((part) => part.written === undefined || part.bytes === 0);
      this.#requireOpen();
      if (!isSizeUnknown && bytes < MIN_COMPACTED_BYTES && space() === "enough") continue;
      await kv.reclaim(start, end);
      this.#finalFlushAtMs = env.clock.monotonicMs() + FINAL_FLUSH_MS;
    }
  }

  /** The parts of a purged range that no later deletion has covered meanwhile. */
  #unchangedParts(purged: Purged): KeyRange[] {
    return this.#store.kv.tombstones
      .within(purged)
      .filter(({ revision, written }) => revision === purged.revision && written === purged.written)
      .map(({ start, end }) => ({ start, end }));
  }

  #replace(range: KeyRange, replacements: readonly Tombstone[]): void {
    const { kv, overlay } = this.#store;
    const old = kv.tombstones.overlapping(range);
    kv.tombstones = kv.tombstones.replace(range, replacements);
    for (const { start } of old) overlay.put(rangeTombstoneKey(start), undefined);
    for (const changed of new RangeSet([range, ...old]).ranges) {
      for (const tombstone of kv.tombstones.overlapping(changed))
        overlay.put(rangeTombstoneKey(tombstone.start), encodeTombstone(tombstone));
      this.#attribute(changed);
    }
  }

  /** Losing the next batch could bring deleted rows back, so it must mark the range's regions as corrupt. */
  #attribute({ start, end }: KeyRange): void {
    const { overlay, regionsIn } = this.#store;
    const userKeys = { start: start.slice(DATA.length), end: end.slice(DATA.length) };
    for (const { regionId } of regionsIn(userKeys)) overlay.attributeTo(regionId);
  }

  #requireOpen(): void {
    if (this.#isClosed) throw new RheaError("SHUTTING_DOWN", "the store shut down before a deleted range was purged");
  }
}
