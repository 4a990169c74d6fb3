/**
 * All changelogs (watch histories) on a store, with retention by age and size. The store owns them, because a split's
 * child still reads its parent's.
 */
import { RheaError } from "@rhea/common";
import { WATCH_LIMITS } from "@rhea/proto";
import type { StoreEnvironment, StoreLimits } from "../base/api.js";
import { decodeChangeLog, isBefore, type Chunk, type LogPosition } from "../format/changes.js";
import { CHANGE_LOG_RANGE, changeLogKey, sequenceOfKey } from "../format/keys.js";
import { inSlices, type KvEngine } from "../kv/engine.js";
import type { Overlay } from "../overlay/overlay.js";
import { ChangeLog, type LogStorage } from "./change-log.js";

/**
 * The cache of recent chunks that serves synced watchers: its total size, and the overhead per chunk and per change.
 */
const RECENT_BYTES = { all: 8 << 20, chunk: 8 << 10, change: 256 } as const;
/**
 * The granularity of truncation, as a fraction of the age or size limit. Also the fraction retained while disk space is
 * low.
 */
const SHARE = 1 / 16;
/** The most that a restart takes off the age of an idle log's changes. */
const MAX_UNSAVED_AGE_MS = 60_000;

interface Options {
  readonly env: Pick<StoreEnvironment, "clock" | "rng" | "logger">;
  readonly kv: KvEngine;
  readonly overlay: Overlay;
  readonly limits: Pick<StoreLimits, "changelogMs" | "changelogBytes">;
}

interface Reader {
  readonly changes: { readonly logIds: readonly number[] };
}

export class ChangeLogs {
  readonly #options: Options;
  readonly #storage: LogStorage;
  readonly #logs = new Map<number, ChangeLog>();
  /** When each log was last aged. Only running time counts, so downtime expires nothing. */
  readonly #agedAtMs = new WeakMap<ChangeLog, number>();
  /** Logs that a snapshot is filling: no region names them yet. */
  readonly #installing = new Set<ChangeLog>();
  /** The durable chunks that are still in memory, oldest first. */
  readonly #recent: { readonly log: ChangeLog; readonly bytes: number }[] = [];
  #recentBytes = 0;
  #agesSavedAtMs = -Infinity;
  #trimming: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: Options) {
    this.#options = options;
    const { kv, overlay } = options;
    this.#storage = { kv, overlay, onDurable: (log, chunk, bytes) => this.#onDurable(log, chunk, bytes) };
  }

  get bytes(): number {
    let sum = 0;
    for (const log of this.#logs.values()) sum += log.bytes;
    return sum;
  }

  /** Loads the persisted state; before any region is made. Throws CORRUPTION. */
  async load(): Promise<void> {
    for await (const rows of inSlices(this.#options.kv.iterate(CHANGE_LOG_RANGE), 500)) {
      for (const { key, value } of rows) {
        const id = sequenceOfKey(key);
        this.#logs.set(id, new ChangeLog(this.#storage, id, decodeChangeLog(value)));
      }
    }
  }

  get(logId: number): ChangeLog | undefined {
    return this.#logs.get(logId);
  }

  /** Creates an empty log. A region must reference it in the same event-loop iteration. */
  create(regionId: number, start: LogPosition): ChangeLog {
    // Random, so that a record which names a log that is gone never finds another one.
    const id = this.#options.env.rng.bytes(6).readUIntBE(0, 6);
    if (this.#logs.has(id)) return this.create(regionId, start);
    const log = new ChangeLog(this.#storage, id, { regionId, start, end: start, bytes: 0 });
    this.#logs.set(id, log);
    this.#options.overlay.markDirty(log);
    return log;
  }

  /** Protects an unreferenced log from deletion until the returned function is called. */
  hold(log: ChangeLog): () => void {
    this.#installing.add(log);
    return () => this.#installing.delete(log);
  }

  /** Called once a second. Truncates the logs in the background, and deletes those that no region references. */
  tick(regions: () => readonly Reader[], isShortOfSpace: boolean): void {
    if (this.#logs.size === 0 || this.#trimming !== undefined) return;
    const named = new Set(regions().flatMap(({ changes }) => changes.logIds));
    this.#trimming = this.#trim(named, isShortOfSpace)
      .catch((thrown: unknown) => {
        const { code, message } = RheaError.from(thrown);
        this.#options.env.logger.log("warn", `the changelog could not be cut to its bounds: ${message}`, { code });
      })
      .finally(() => (this.#trimming = undefined));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#trimming;
  }

  async #trim(named: ReadonlySet<number>, isShortOfSpace: boolean): Promise<void> {
    const { overlay, limits } = this.#options;
    const logs = [...this.#logs.values()];
    const unread = new Set(logs.filter((log) => !named.has(log.id) && !this.#installing.has(log)));
    const sizes = logs.map((log) => (unread.has(log) ? 0 : log.bytes));
    const maxBytes = capOfEach(sizes, limits.changelogBytes * (isShortOfSpace ? SHARE : 1));
    let hasTruncated = false;
    for (const log of logs) {
      if (this.#isClosed) break;
      const agedEnd = this.#agedEnd(log);
      if (unread.has(log)) await this.#remove(log);
      else if (log.bytes <= maxBytes && !isBefore(log.start, agedEnd)) continue;
      else await log.trim((to) => log.bytes > maxBytes || !isBefore(agedEnd, to));
      hasTruncated = true;
    }
    if (this.#saveAges() || hasTruncated) await overlay.flush();
  }

  /** Adds the logs' records to the next batch if that is due, and returns whether it added any. */
  #saveAges(): boolean {
    const { env, limits, overlay } = this.#options;
    const nowMs = env.clock.monotonicMs();
    if (nowMs - this.#agesSavedAtMs < Math.min(SHARE * limits.changelogMs, MAX_UNSAVED_AGE_MS)) return false;
    this.#agesSavedAtMs = nowMs;
    const ageing = [...this.#logs.values()].filter((log) => log.bytes > 0 && !this.#installing.has(log));
    for (const log of ageing) overlay.markDirty(log);
    return ageing.length > 0;
  }

  async #remove(log: ChangeLog): Promise<void> {
    const { overlay } = this.#options;
    await overlay.flush();
    await log.trim(() => true);
    overlay.forget(log);
    overlay.put(changeLogKey(log.id), undefined);
    this.#logs.delete(log.id);
  }

  /** The position before which the log's changes are too old. Notes where it ends now, for later. */
  #agedEnd(log: ChangeLog): LogPosition {
    const { env, limits } = this.#options;
    const nowMs = Math.floor(env.clock.monotonicMs());
    const elapsedMs = nowMs - (this.#agedAtMs.get(log) ?? nowMs);
    this.#agedAtMs.set(log, nowMs);
    // Add the long-poll time, because even a synced watcher's position can be that old.
    return log.age(elapsedMs, SHARE * limits.changelogMs, limits.changelogMs + WATCH_LIMITS.waitMs);
  }

  #onDurable(log: ChangeLog, chunk: Chunk, rowBytes: number): void {
    const bytes = rowBytes + RECENT_BYTES.chunk + RECENT_BYTES.change * chunk.changes.length;
    this.#recent.push({ log, bytes });
    this.#recentBytes += bytes;
    while (this.#recentBytes > RECENT_BYTES.all) {
      const oldest = this.#recent.shift();
      if (oldest === undefined) break;
      this.#recentBytes -= oldest.bytes;
      oldest.log.forgetOldest();
    }
  }
}

/**
 * The size to which the largest logs are truncated when the total exceeds `maxBytes`, so a busy region never evicts an
 * idle one's history.
 */
export function capOfEach(sizes: readonly number[], maxBytes: number): number {
  if (sizes.reduce((sum, size) => sum + size, 0) <= maxBytes) return Infinity;
  let left = maxBytes * (1 - SHARE);
  let count = sizes.length;
  for (const size of sizes.toSorted((a, b) => a - b)) {
    if (size * count > left) break;
    left -= size;
    count--;
  }
  return left / count;
}
