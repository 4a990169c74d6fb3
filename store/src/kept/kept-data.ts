/**
 * What a store gives up, it keeps for a while: the range of a peer that ended stays under its keys, described by a durable record, until it is due
 * and a quorum elsewhere holds all of it. Where the range is needed earlier, its data first go to a snapshot's files. No region of this store owns a
 * kept range, so nothing reads it but {@link KeptData.rows}. See docs/internals/data-safety.md.
 */
import { RheaError } from "@rhea/common";
import type { StoreEnvironment } from "../engine/api.js";
import type { DiskRoom } from "../engine/disk-room.js";
import type { PendingClears } from "./pending-clears.js";
import { overlaps, type KeyRange, type RegionDescriptor } from "../format/descriptor.js";
import { RUNNING_TIME_KEY, keptKey, keptSessionKey, keptSessionRange } from "../format/keys.js";
import { sealedJson, unsealedJson } from "../format/region-record.js";
import type { KvEngine } from "../kv/engine.js";
import type { Overlay } from "../overlay/overlay.js";
import type { StoredRegion } from "../region/region.js";
import { writeSnapshot } from "../region/snapshot-save.js";
import { encodeKeptRecord, loadKept, type KeptRecord } from "./kept-record.js";
import { rowsInEngine, rowsInFiles, type KeptRow } from "./kept-rows.js";
import { RunningTime } from "./running-time.js";

const SAVE_TIME_MS = 30_000;
/** Between two questions whether the data live elsewhere, after one that was not answered so. */
const FIRST_PAUSE_MS = 10_000;
const LONGEST_PAUSE_MS = 300_000;

export interface KeptDataOptions {
  readonly env: StoreEnvironment;
  readonly kv: KvEngine;
  readonly overlay: Overlay;
  readonly clears: PendingClears;
  /** For the files of data whose range was needed. */
  readonly directory: string;
  /** For how long data are kept, ms of running time. */
  readonly keepMs: number;
  readonly room: DiskRoom;
  /** Free bytes that files of kept data leave on the disk. */
  readonly reserveBytes: number;
  /** Whether quorums hold all keys of a former region now. */
  readonly isHeldElsewhere: (region: RegionDescriptor) => Promise<boolean>;
  readonly onFailed: (error: RheaError) => void;
}

/** Kept data, as they are listed. */
export interface KeptInfo extends KeptRecord {
  readonly id: number;
  /** ms until they may go; 0: due; null: only when somebody says so. */
  readonly leftMs: number | null;
  /** They are due, but no quorum elsewhere has confirmed that it holds them. */
  readonly isUnproven: boolean;
}

interface Kept {
  readonly id: number;
  record: KeptRecord;
  /** On their way into files. */
  moving: Promise<void> | undefined;
  /** They are being let go: nobody can have them any more. */
  isGoing: boolean;
  /** Running time before which nobody is asked again, and how long the next pause is. */
  askAfterMs: number;
  pauseMs: number;
}

export class KeptData {
  readonly #options: KeptDataOptions;
  readonly #kept = new Map<number, Kept>();
  readonly #time: RunningTime;
  #lastId = 0;
  #timeSavedMs = 0;
  #isShort = false;
  #retiring: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: KeptDataOptions) {
    this.#options = options;
    this.#time = new RunningTime(options.env.clock);
  }

  /** Bytes of all that is kept, roughly. */
  get bytes(): number {
    let bytes = 0;
    for (const { record } of this.#kept.values()) bytes += record.applied.approximateSize;
    return bytes;
  }

  /** Takes up what an earlier process kept. */
  async load(): Promise<void> {
    const { kv } = this.#options;
    const stored = kv.get(RUNNING_TIME_KEY);
    if (stored !== undefined) {
      const { runningMs, lastId } = unsealedJson(stored, "running time") as Record<string, number>;
      this.#time.resume(runningMs ?? 0);
      this.#lastId = lastId ?? 0;
    }
    for (const { id, record } of await loadKept(kv)) this.#add(id, record);
    await this.#removeStrayFiles();
  }

  /** Keeps the data of a peer that ends. The records go with the overlay's next batch, the one that ends the region. */
  keep({ record, applied, sessions }: StoredRegion, reason: string, untilDropped = false): void {
    const { env, keepMs, overlay } = this.#options;
    const { descriptor, confState, peerId } = record;
    const id = ++this.#lastId;
    const dueMs = untilDropped ? null : this.#time.now() + keepMs;
    const sinceMs = Math.floor(env.clock.wallMs());
    const { record: kept } = this.#add(id, {
      descriptor,
      confState,
      applied,
      peerId,
      reason,
      sinceMs,
      dueMs,
      place: "engine",
    });
    overlay.put(keptKey(id), encodeKeptRecord(kept));
    for (const [clientId, session] of sessions.copy().takeDirty())
      overlay.put(keptSessionKey(id, clientId), session?.());
    overlay.put(RUNNING_TIME_KEY, this.#encodeTime());
  }

  /** Ranges of kept data whose rows lie under their keys, as far as they share a key with `range`. */
  inEngine(range: KeyRange): KeyRange[] {
    return [...this.#kept.values()].flatMap(({ record: { place, descriptor } }) =>
      place === "engine" && overlaps(descriptor, range) ? [descriptor] : [],
    );
  }

  /** Frees a range for who is about to put data there: what is kept of it goes to files, what is to be cleared is cleared. */
  async vacate(range: KeyRange): Promise<void> {
    for (const kept of [...this.#kept.values()]) {
      if (kept.record.place === "engine" && overlaps(kept.record.descriptor, range)) await this.#makeWay(kept);
    }
    await this.#options.clears.finish(range);
  }

  /**
   * Lets go of what is due and lives elsewhere. Called every second. `isShort`: the disk needs the space, so nothing waits for its time.
   * `isFilling`: the space of what is cleared does not wait for the engine's next compaction.
   */
  tick(isShort: boolean, isFilling = false): void {
    this.#isShort = isShort;
    if ((this.#kept.size === 0 && !isShort && !isFilling) || this.#isClosed) return;
    if (this.#kept.size > 0 && this.#time.now() - this.#timeSavedMs >= SAVE_TIME_MS) {
      this.#saveTime();
      this.#options.overlay.endTurn();
    }
    this.#retiring ??= this.#retireDue(isFilling)
      .catch((error: unknown) => {
        if (!this.#isClosed) this.#options.onFailed(RheaError.from(error));
      })
      .finally(() => (this.#retiring = undefined));
  }

  list(): KeptInfo[] {
    const nowMs = this.#time.now();
    const present = [...this.#kept.values()].filter(({ isGoing }) => !isGoing);
    return present.map(({ id, record, askAfterMs }) => ({
      ...record,
      id,
      leftMs: record.dueMs === null ? null : Math.max(0, record.dueMs - nowMs),
      isUnproven: askAfterMs > 0,
    }));
  }

  /** Keeps data for `ms` from now on, or (null) until {@link KeptData.drop}. Throws NOT_FOUND. */
  async keepFor(id: number, ms: number | null): Promise<void> {
    const kept = this.#require(id);
    kept.record = { ...kept.record, dueMs: ms === null ? null : this.#time.now() + ms };
    kept.askAfterMs = 0;
    this.#options.overlay.put(keptKey(id), encodeKeptRecord(kept.record));
    await this.#options.overlay.flush();
  }

  /** Clears kept data now, without asking anybody. Throws NOT_FOUND. */
  async drop(id: number): Promise<void> {
    await this.#release(this.#require(id));
  }

  /** The rows of kept data as they are now. Throws NOT_FOUND. */
  async *rows(id: number): AsyncGenerator<KeptRow[]> {
    const { record } = this.#require(id);
    if (record.place === "files") {
      yield* rowsInFiles(this.#options.env.disk, this.#directoryOf(id));
      return;
    }
    yield* rowsInEngine(this.#options.kv.snapshot(), record.descriptor, record.applied.stamp);
  }

  /** Ends after the step under way; everything is on record. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#kept.size > 0) this.#saveTime();
    await this.#retiring;
    for (const { moving } of this.#kept.values()) await moving?.catch(() => undefined);
  }

  #add(id: number, record: KeptRecord): Kept {
    const kept = { id, record, moving: undefined, isGoing: false, askAfterMs: 0, pauseMs: FIRST_PAUSE_MS };
    this.#kept.set(id, kept);
    this.#lastId = Math.max(this.#lastId, id);
    return kept;
  }

  #require(id: number): Kept {
    const kept = this.#kept.get(id);
    if (kept === undefined || kept.isGoing)
      throw new RheaError("NOT_FOUND", `kept data ${id} is not, or no longer, on this store`);
    return kept;
  }

  #directoryOf(id: number): string {
    return `${this.#options.directory}/${id}`;
  }

  #saveTime(): void {
    this.#options.overlay.put(RUNNING_TIME_KEY, this.#encodeTime());
  }

  #encodeTime(): Buffer {
    this.#timeSavedMs = this.#time.now();
    return sealedJson({ runningMs: this.#timeSavedMs, lastId: this.#lastId });
  }

  async #retireDue(isFilling: boolean): Promise<void> {
    for (const kept of [...this.#kept.values()]) {
      const { dueMs } = kept.record;
      const nowMs = this.#time.now();
      if (dueMs === null || kept.moving !== undefined || nowMs < kept.askAfterMs) continue;
      if (nowMs < dueMs && !this.#isShort) continue;
      if (!(await this.#options.isHeldElsewhere(kept.record.descriptor))) {
        this.#askLater(kept);
        continue;
      }
      if (this.#isClosed) return;
      // Whoever asked for more time while the others were asked gets it.
      if (kept.record.dueMs !== dueMs || !this.#kept.has(kept.id)) continue;
      await this.#release(kept);
      // Before the next goes early, what this one gives is measured.
      if (this.#isShort) break;
    }
    if (!this.#isShort && !isFilling) return;
    await this.#options.clears.finish({ start: "", end: "" });
    await this.#options.clears.reclaim();
  }

  #askLater(kept: Kept): void {
    if (kept.askAfterMs === 0) {
      const { descriptor, reason } = kept.record;
      this.#options.env.logger.log(
        "warn",
        "kept data has expired, but no quorum elsewhere holds its range: keeping it",
        {
          id: kept.id,
          regionId: descriptor.regionId,
          reason,
        },
      );
    }
    kept.askAfterMs = this.#time.now() + kept.pauseMs;
    kept.pauseMs = Math.min(kept.pauseMs * 2, LONGEST_PAUSE_MS);
  }

  /** Clears kept data. Who calls it has judged them in the same turn: from here on nobody is told that they stay. */
  async #release(kept: Kept): Promise<void> {
    kept.isGoing = true;
    const { overlay, clears, kv } = this.#options;
    const sessions = keptSessionRange(kept.id);
    await kv.clearRange(sessions.start, sessions.end);
    while (kept.moving !== undefined) await kept.moving.catch(() => undefined);
    if (!this.#kept.delete(kept.id)) return;
    const { place, descriptor } = kept.record;
    // In one batch, and without a moment in which the range looks free: the end of the record, and that the range is to be cleared.
    overlay.put(keptKey(kept.id), undefined);
    if (place === "engine") clears.add(descriptor);
    await overlay.flush();
    if (place === "files") await this.#removeFiles(kept.id);
  }

  /** Removes files that no record names: of data that were let go, or that a crash kept from being finished. */
  async #removeStrayFiles(): Promise<void> {
    await this.#orWarn(async () => {
      const { env, directory } = this.#options;
      if ((await env.disk.stat(directory)) === undefined) return;
      for (const name of await env.disk.list(directory)) {
        if (this.#kept.get(Number(name))?.record.place !== "files") await env.disk.removeTree(`${directory}/${name}`);
      }
    });
  }

  #removeFiles(id: number): Promise<void> {
    return this.#orWarn(() => this.#options.env.disk.removeTree(this.#directoryOf(id)));
  }

  async #orWarn(remove: () => Promise<void>): Promise<void> {
    try {
      await remove();
    } catch (error) {
      const { env, directory } = this.#options;
      env.logger.log("warn", "could not remove the files of kept data", { directory, error: String(error) });
    }
  }

  /** Into files, or, where the disk has no room for them, away at once if others hold the range. */
  async #makeWay(kept: Kept): Promise<void> {
    const mayGo = async (): Promise<boolean> => {
      const { descriptor, dueMs } = kept.record;
      const isHeld = dueMs !== null && (await this.#options.isHeldElsewhere(descriptor));
      return isHeld && kept.record.dueMs === dueMs;
    };
    if (this.#isShort && (await mayGo())) return this.#release(kept);
    try {
      await this.#move(kept);
    } catch (error) {
      if (!(await mayGo())) throw error;
      await this.#release(kept);
    }
  }

  async #move(kept: Kept): Promise<void> {
    // While others were asked, it may have gone, or be in files: what is under its keys now is not its own.
    if (kept.record.place === "files" || !this.#kept.has(kept.id)) return;
    kept.moving ??= this.#moveToFiles(kept).finally(() => (kept.moving = undefined));
    await kept.moving;
  }

  /** The files are durable before the record names them, and the record before the range is cleared. */
  async #moveToFiles(kept: Kept): Promise<void> {
    const { kv, overlay, clears } = this.#options;
    const { id, record } = kept;
    try {
      await this.#writeFiles(kept);
    } catch (error) {
      await this.#removeFiles(id); // a full disk needs their space more than anybody
      throw error;
    }
    kept.record = { ...kept.record, place: "files" };
    overlay.put(keptKey(id), encodeKeptRecord(kept.record));
    clears.add(record.descriptor);
    await overlay.flush();
    const sessions = keptSessionRange(id);
    await kv.clearRange(sessions.start, sessions.end);
  }

  async #writeFiles({ id, record }: Kept): Promise<void> {
    const { kv, overlay, env, directory, room, reserveBytes } = this.#options;
    await overlay.flush();
    const own = this.#directoryOf(id);
    await env.disk.removeTree(own);
    await env.disk.mkdir(own);
    const snapshot = kv.snapshot();
    try {
      const { descriptor, confState, applied } = record;
      const state = { descriptor, confState, applied, sessions: keptSessionRange(id) };
      await writeSnapshot(env, snapshot, state, own, room.watch(own, reserveBytes));
    } finally {
      await snapshot.close();
    }
    await env.disk.syncDir(directory);
  }
}
