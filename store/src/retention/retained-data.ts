/**
 * Retains a removed replica's data. The rows stay in place, described by a durable record, until the retention period
 * is over and quorums elsewhere hold the whole range. If a new peer needs the range earlier, they move to snapshot
 * files. They can be exported, but are never served as a region. The CLI and logs call this "kept" data. See
 * docs/internals/data-safety.md.
 */
import { RheaError, overlaps, backoffMs, type KeyRange } from "@rhea/common";
import type { StoreEnvironment } from "../base/api.js";
import type { DiskReservations } from "../base/disk-reservations.js";
import type { PendingClears } from "./pending-clears.js";
import type { RegionDescriptor } from "../format/descriptor.js";
import { RUNNING_TIME_KEY, retainedKey, retainedSessionKey, retainedSessionRange, rowRanges } from "../format/keys.js";
import { encodeJsonRecord } from "../format/region-record.js";
import type { KvEngine } from "../kv/engine.js";
import type { Overlay } from "../overlay/overlay.js";
import type { RetainedRegion } from "../region/region.js";
import { writeSnapshot } from "../region/snapshot-save.js";
import { encodeRetainedRecord, loadRetained, loadRunningTime, type RetainedRecord } from "./retained-record.js";
import { rowsInEngine, rowsInFiles, type RetainedRow } from "./retained-rows.js";
import { RunningTime } from "./running-time.js";

const SAVE_TIME_MS = 30_000;
/** Backoff between failed checks that other stores hold the range. */
const BACKOFF = { firstMs: 10_000, maxMs: 300_000 };

export interface RetainedDataOptions {
  readonly env: StoreEnvironment;
  readonly kv: KvEngine;
  readonly overlay: Overlay;
  readonly clears: PendingClears;
  /** For the files of data whose range was needed. */
  readonly directory: string;
  /** The retention period, in ms of store uptime. */
  readonly keepMs: number;
  readonly diskReservations: DiskReservations;
  /** Free bytes that files of retained data leave on the disk. */
  readonly reserveBytes: number;
  /** Whether quorums hold all keys of a former region now. */
  readonly isHeldElsewhere: (region: RegionDescriptor) => Promise<boolean>;
  readonly onFailed: (error: RheaError) => void;
}

/** Retained data, as they are listed. */
export interface RetainedInfo extends RetainedRecord {
  readonly id: number;
  /** Remaining retention in ms; null if retained until dropped explicitly. */
  readonly leftMs: number | null;
  /** The retention period is over, but no quorum elsewhere has confirmed that it holds the range. */
  readonly isUnproven: boolean;
}

interface Retained {
  readonly id: number;
  record: RetainedRecord;
  /** Set while the rows are being moved to files. */
  moving: Promise<void> | undefined;
  /** Deletion has begun, so the data is no longer listed or readable. */
  isDeleting: boolean;
  /** The uptime of the next check, and the current backoff. */
  nextCheckMs: number;
  retries: number;
}

export class RetainedData {
  readonly #options: RetainedDataOptions;
  readonly #retained = new Map<number, Retained>();
  readonly #time: RunningTime;
  #lastId = 0;
  #timeSavedMs = 0;
  #isShort = false;
  #retiring: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: RetainedDataOptions) {
    this.#options = options;
    this.#time = new RunningTime(options.env.clock);
  }

  /** The approximate size of all retained data. */
  get bytes(): number {
    let bytes = 0;
    for (const { record } of this.#retained.values()) bytes += record.applied.approximateSize;
    return bytes;
  }

  /** Loads the persisted state. */
  async load(): Promise<void> {
    const { kv } = this.#options;
    const { runningMs, lastId } = loadRunningTime(kv);
    this.#time.resume(runningMs);
    this.#lastId = lastId;
    for (const { id, record } of await loadRetained(kv)) this.#add(id, record);
    await this.#removeStrayFiles();
  }

  /**
   * Retains the data of a destroyed peer. The records go with the overlay's next batch, the one that ends the region.
   */
  retain({ record, applied, sessions }: RetainedRegion, reason: string, untilDropped = false): void {
    const { env, keepMs, overlay } = this.#options;
    const { descriptor, confState, peerId } = record;
    const id = ++this.#lastId;
    const dueMs = untilDropped ? null : this.#time.now() + keepMs;
    const sinceMs = Math.floor(env.clock.wallMs());
    const { record: retained } = this.#add(id, {
      descriptor,
      confState,
      applied,
      peerId,
      reason,
      sinceMs,
      dueMs,
      place: "engine",
    });
    overlay.put(retainedKey(id), encodeRetainedRecord(retained));
    for (const [clientId, session] of sessions.copy().takeDirty())
      overlay.put(retainedSessionKey(id, clientId), session?.());
    this.#saveTime();
  }

  /** The ranges of retained data that overlap `range` and are still in the engine rather than in files. */
  inEngine(range: KeyRange): KeyRange[] {
    return [...this.#retained.values()].flatMap(({ record: { place, descriptor } }) =>
      place === "engine" && overlaps(descriptor, range) ? [descriptor] : [],
    );
  }

  /**
   * Frees a range for new data: moves retained rows to files, and finishes pending clears. Calls may overlap: one
   * starts when a peer is created, and another when its snapshot arrives.
   */
  async evacuateRange(range: KeyRange): Promise<void> {
    for (const retained of [...this.#retained.values()]) {
      if (retained.record.place === "engine" && overlaps(retained.record.descriptor, range))
        await this.#freeRange(retained);
    }
    await this.#options.clears.finish(range);
  }

  /**
   * Deletes expired data that is replicated elsewhere. Called every second. `isShort`: disk space is low, so the
   * retention period is ignored.
   */
  tick(isShort: boolean): void {
    this.#isShort = isShort;
    if (this.#retained.size === 0 || this.#isClosed) return;
    if (this.#time.now() - this.#timeSavedMs >= SAVE_TIME_MS) {
      this.#saveTime();
      this.#options.overlay.scheduleFlush();
    }
    this.#retiring ??= this.#retireDue()
      .catch((error: unknown) => {
        if (!this.#isClosed) this.#options.onFailed(RheaError.from(error));
      })
      .finally(() => (this.#retiring = undefined));
  }

  list(): RetainedInfo[] {
    const nowMs = this.#time.now();
    const present = [...this.#retained.values()].filter(({ isDeleting }) => !isDeleting);
    return present.map(({ id, record, nextCheckMs }) => ({
      ...record,
      id,
      leftMs: record.dueMs === null ? null : Math.max(0, record.dueMs - nowMs),
      isUnproven: nextCheckMs > 0,
    }));
  }

  /** Keeps data for `ms` from now on, or (null) until {@link RetainedData.drop}. Throws NOT_FOUND. */
  async retainFor(id: number, ms: number | null): Promise<void> {
    const retained = this.#require(id);
    retained.record = { ...retained.record, dueMs: ms === null ? null : this.#time.now() + ms };
    retained.nextCheckMs = 0;
    this.#options.overlay.put(retainedKey(id), encodeRetainedRecord(retained.record));
    await this.#options.overlay.flush();
  }

  /** Clears retained data now, without asking anybody. Throws NOT_FOUND. */
  async drop(id: number): Promise<void> {
    await this.#release(this.#require(id));
  }

  /** The rows of retained data as they are now. Throws NOT_FOUND. */
  async *rows(id: number): AsyncGenerator<RetainedRow[]> {
    const { record } = this.#require(id);
    if (record.place === "files") {
      yield* rowsInFiles(this.#options.env.disk, this.#directoryOf(id));
      return;
    }
    yield* rowsInEngine(this.#options.kv.snapshot(), record.descriptor, record.applied.timestamp);
  }

  /** Stops after the current step. The remaining work is recorded durably. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#retained.size > 0) this.#saveTime();
    await this.#retiring;
    for (const { moving } of this.#retained.values()) await moving?.catch(() => undefined);
  }

  #add(id: number, record: RetainedRecord): Retained {
    const retained = { id, record, moving: undefined, isDeleting: false, nextCheckMs: 0, retries: 0 };
    this.#retained.set(id, retained);
    this.#lastId = Math.max(this.#lastId, id);
    return retained;
  }

  #require(id: number): Retained {
    const retained = this.#retained.get(id);
    if (retained === undefined || retained.isDeleting)
      throw new RheaError("NOT_FOUND", `kept data ${id} is not, or no longer, on this store`);
    return retained;
  }

  #directoryOf(id: number): string {
    return `${this.#options.directory}/${id}`;
  }

  #saveTime(): void {
    this.#timeSavedMs = this.#time.now();
    const record = encodeJsonRecord({ runningMs: this.#timeSavedMs, lastId: this.#lastId });
    this.#options.overlay.put(RUNNING_TIME_KEY, record);
  }

  async #retireDue(): Promise<void> {
    const { clears, kv } = this.#options;
    const usage = kv.reclaimer?.usage();
    const isReclaiming = usage?.hasRequests === true && usage.failure === undefined;
    for (const retained of [...this.#retained.values()]) {
      const { dueMs, descriptor } = retained.record;
      const nowMs = this.#time.now();
      if (dueMs === null || retained.moving !== undefined || nowMs < retained.nextCheckMs) continue;
      if (nowMs < dueMs && (!this.#isShort || isReclaiming)) continue;
      if (!(await this.#options.isHeldElsewhere(retained.record.descriptor))) {
        this.#scheduleRecheck(retained);
        continue;
      }
      if (this.#isClosed) return;
      // The retention may have been extended during the check.
      if (retained.record.dueMs !== dueMs || !this.#retained.has(retained.id)) continue;
      await this.#release(retained);
      if (!this.#isShort) continue;
      // Measure the freed space before deleting more data early.
      await clears.finish(descriptor);
      for (const range of rowRanges(descriptor)) kv.reclaimer?.request(range);
      return;
    }
  }

  #scheduleRecheck(retained: Retained): void {
    if (retained.nextCheckMs === 0) {
      const { descriptor, reason } = retained.record;
      this.#options.env.logger.log(
        "warn",
        "kept data has expired, but no quorum elsewhere holds its range: keeping it",
        {
          id: retained.id,
          regionId: descriptor.regionId,
          reason,
        },
      );
    }
    retained.nextCheckMs = this.#time.now() + backoffMs(BACKOFF, retained.retries++);
  }

  /**
   * Deletes retained data. Call it synchronously with the decision, so that no extension is acknowledged in between.
   */
  async #release(retained: Retained): Promise<void> {
    retained.isDeleting = true;
    const { overlay, clears, kv } = this.#options;
    const sessions = retainedSessionRange(retained.id);
    await kv.clearRange(sessions.start, sessions.end);
    while (retained.moving !== undefined) await retained.moving.catch(() => undefined);
    if (!this.#retained.delete(retained.id)) return;
    const { place, descriptor } = retained.record;
    // Delete the record and queue the range's clear in one batch, so that the range never looks free in between.
    overlay.put(retainedKey(retained.id), undefined);
    if (place === "engine") clears.add(descriptor);
    await overlay.flush();
    if (place === "files") await this.#removeFiles(retained.id);
  }

  /** Removes files that no record names: those of dropped data, and those left incomplete by a crash. */
  async #removeStrayFiles(): Promise<void> {
    await this.#orWarn(async () => {
      const { env, directory } = this.#options;
      if ((await env.disk.stat(directory)) === undefined) return;
      for (const name of await env.disk.list(directory)) {
        if (this.#retained.get(Number(name))?.record.place !== "files")
          await env.disk.removeTree(`${directory}/${name}`);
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

  /**
   * Moves the rows to files. If the disk is too full, deletes them instead, provided that other stores hold the range.
   */
  async #freeRange(retained: Retained): Promise<void> {
    const canDelete = async (): Promise<boolean> => {
      const { descriptor, dueMs } = retained.record;
      const isHeld = dueMs !== null && (await this.#options.isHeldElsewhere(descriptor));
      return isHeld && retained.record.dueMs === dueMs;
    };
    if (this.#isShort && (await canDelete())) return this.#release(retained);
    try {
      await this.#move(retained);
    } catch (error) {
      if (!(await canDelete())) throw error;
      await this.#release(retained);
    }
  }

  async #move(retained: Retained): Promise<void> {
    // The data may have been deleted or moved meanwhile, and the range may hold another region's rows.
    if (retained.record.place === "files" || !this.#retained.has(retained.id)) return;
    retained.moving ??= this.#moveToFiles(retained).finally(() => (retained.moving = undefined));
    await retained.moving;
  }

  /** The files are durable before the record names them, and the record before the range is cleared. */
  async #moveToFiles(retained: Retained): Promise<void> {
    const { kv, overlay, clears } = this.#options;
    const { id, record } = retained;
    try {
      await this.#writeFiles(retained);
    } catch (error) {
      await this.#removeFiles(id); // a full disk needs their space more than anybody
      throw error;
    }
    retained.record = { ...retained.record, place: "files" };
    overlay.put(retainedKey(id), encodeRetainedRecord(retained.record));
    clears.add(record.descriptor);
    await overlay.flush();
    const sessions = retainedSessionRange(id);
    await kv.clearRange(sessions.start, sessions.end);
  }

  async #writeFiles({ id, record }: Retained): Promise<void> {
    const { kv, overlay, env, directory, diskReservations, reserveBytes } = this.#options;
    await overlay.flush();
    const own = this.#directoryOf(id);
    await env.disk.removeTree(own);
    await env.disk.mkdir(own);
    const snapshot = kv.snapshot();
    try {
      const { descriptor, confState, applied } = record;
      const state = { descriptor, confState, applied, sessions: retainedSessionRange(id) };
      await writeSnapshot(env, snapshot, state, own, { spend: diskReservations.watch(own, reserveBytes), sync: true });
    } finally {
      await snapshot.close();
    }
    await env.disk.syncDir(directory);
  }
}
