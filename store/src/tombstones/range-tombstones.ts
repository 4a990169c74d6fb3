/**
 * Creates a store's range tombstones and purges them in the background: deletes the hidden rows and
 * removes the tombstone, a piece at a time. See docs/internals/range-deletion.md.
 *
 * A part of a tombstone is removed only after its hidden rows are durably deleted, so a crash repeats work but never
 * brings a row back. Writes and further range deletions continue during the purge.
 */
import { RheaError, type KeyRange } from "@rhea/common";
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
/** The hidden rows that are deleted before a tombstone is shortened. */
const PIECE_BYTES = 32 << 20;
/** With more tombstones than this, the purge is falling behind and no longer sleeps. */
const MAX_PACED_TOMBSTONES = 256;
const RETRY_MS = 60_000;

interface Dependencies {
  readonly env: Pick<StoreEnvironment, "clock" | "scheduler" | "logger">;
  readonly kv: FilteredKv;
  readonly overlay: Overlay;
  /** The store's regions in a range of user keys. */
  readonly regionsIn: (range: KeyRange) => readonly { readonly regionId: number }[];
  readonly space: () => DiskSpace;
}

/** Ranges are of engine keys, except where noted. */
export class RangeTombstones {
  readonly #store: Dependencies;
  /** Where the purge continues. It wraps around, so that a range that is deleted often starves no other. */
  #cursor = "";
  #purging: Promise<void> | undefined;
  #retryAtMs = -Infinity;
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
      this.#remove(await this.#deleteHidden(tombstone, Infinity, () => nextTurn(env.scheduler)));
    }
  }

  /** Called once a second. Starts the purge, unless it is running. */
  tick(): void {
    const { clock, logger } = this.#store.env;
    if (this.count === 0 || this.#purging !== undefined || clock.monotonicMs() < this.#retryAtMs) return;
    this.#purging = this.#purge()
      .catch((thrown: unknown) => {
        if (this.#isClosed) return;
        const { code, message } = RheaError.from(thrown);
        logger.log("warn", `could not free the space of a deleted range, retrying in a minute: ${message}`, { code });
        this.#retryAtMs = clock.monotonicMs() + RETRY_MS;
      })
      .finally(() => (this.#purging = undefined));
  }

  /** Waits for the batch in progress. The next start resumes the purge. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#purging;
  }

  async #purge(): Promise<void> {
    const { env, kv, overlay, space } = this.#store;
    const maybeSleep = createBackgroundYielder(env.clock, env.scheduler);
    const pause = (): Promise<void> => (this.count > MAX_PACED_TOMBSTONES ? nextTurn(env.scheduler) : maybeSleep());
    // Deleting rows takes space until they are compacted.
    while (this.count > 0 && space() !== "none") {
      const [tombstone = kv.tombstones.all[0]] = kv.tombstones.within({ start: this.#cursor, end: "" });
      if (tombstone === undefined) return;
      this.#cursor = tombstone.end; // after an error, the others go first
      const purged = await this.#deleteHidden(tombstone, space() === "enough" ? PIECE_BYTES : SLICE.bytes, pause);
      this.#cursor = purged.end;
      this.#remove(purged);
    }
    await overlay.flush();
  }

  /** Durably deletes hidden rows from the tombstone's start, until its end or about `maxBytes`. Returns that part. */
  async #deleteHidden(tombstone: Tombstone, maxBytes: number, pause: () => Promise<void>): Promise<Tombstone> {
    let [start, bytes] = [tombstone.start, 0];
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
    return { ...tombstone, end: start };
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

  /** Removes the parts of a purged tombstone that no later deletion has covered meanwhile. */
  #remove(purged: Tombstone): void {
    for (const { start, end, revision, written } of this.#store.kv.tombstones.within(purged))
      if (revision === purged.revision && written === purged.written) this.#replace({ start, end }, []);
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
