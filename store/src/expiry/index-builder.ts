/**
 * Maintains the expiry indexes of all replicas in the background: builds them, and deletes unused runs.
 *
 * A run is an append-only part of an index. A build fills a new run while writes continue and append to it too, and the
 * older runs serve until it finishes. It can therefore be abandoned at any point. The overlay is flushed before a run's
 * rows are deleted, so that no stored index still lists the run.
 */
import { RheaError, type KeyRange } from "@rhea/common";
import type { StoreEnvironment } from "../base/api.js";
import { createBackgroundYielder } from "../base/time-slices.js";
import { expiryOf } from "../format/value-envelope.js";
import { inSlices, type KvView } from "../kv/engine.js";
import type { Overlay } from "../overlay/overlay.js";
import { expiringRows } from "../region/expiry/expiring-rows.js";
import type { ExpiryIndexes } from "../region/expiry/expiry-indexes.js";
import type { Region } from "../region/region.js";

/** Entries added, or chunks deleted, between two flushes. */
const BATCH_SIZE = 2_048;

interface Dependencies {
  readonly env: StoreEnvironment;
  readonly kv: KvView;
  readonly overlay: Overlay;
  readonly indexes: ExpiryIndexes;
  readonly regions: ReadonlyMap<number, Region>;
}

/** A snapshot install builds the index itself. */
const hasRows = ({ state, fault, unfinished }: Region): boolean =>
  state === "live" && fault === undefined && unfinished !== "snapshot";

/** Works on one region at a time. */
export class IndexBuilder {
  readonly #store: Dependencies;
  /** The IDs of the regions that wait for a build. */
  readonly #queue = new Set<number>();
  #isWorking = false;
  #isClosed = false;

  constructor(store: Dependencies) {
    this.#store = store;
  }

  /** Call it once all peers are loaded. */
  start(): void {
    const { indexes, regions } = this.#store;
    for (const regionId of indexes.regionIds()) if (!regions.has(regionId)) indexes.drop(regionId);
    for (const region of regions.values()) this.#examine(region);
  }

  /** Called once a second, with the regions that may have changed. */
  tick(regions: readonly Region[]): void {
    const { env, indexes } = this.#store;
    for (const region of regions) this.#examine(region);
    if (this.#isWorking || this.#queue.size + indexes.garbage.length === 0) return;
    this.#isWorking = true;
    void this.#work()
      .catch((thrown: unknown) => {
        const { code, message } = RheaError.from(thrown);
        env.logger.log("warn", `could not maintain the expiry indexes: ${message}`, { code });
      })
      .finally(() => (this.#isWorking = false));
  }

  /** Unfinished work is found again at the next start. */
  close(): void {
    this.#isClosed = true;
  }

  #examine(region: Region): void {
    if (this.#needsBuild(region)) this.#queue.add(region.regionId);
    else if (hasRows(region) && region.expiries.earliest === undefined) this.#store.indexes.drop(region.regionId);
  }

  #needsBuild(region: Region): boolean {
    if (!hasRows(region) || region.expiries.earliest === undefined) return false;
    return this.#store.indexes.needsBuild(region.regionId, region.size.keys);
  }

  async #work(): Promise<void> {
    const { env, indexes, regions } = this.#store;
    const maybeYield = createBackgroundYielder(env.clock, env.scheduler);
    while (!this.#isClosed) {
      const [regionId] = this.#queue;
      if (regionId === undefined && indexes.garbage.length === 0) return;
      if (regionId !== undefined) {
        this.#queue.delete(regionId);
        const region = regions.get(regionId);
        if (region !== undefined && this.#needsBuild(region)) await this.#build(region, maybeYield);
      }
      await this.#delete(indexes.garbage.splice(0), maybeYield);
    }
  }

  async #build(region: Region, maybeYield: () => Promise<void>): Promise<void> {
    const { indexes, overlay } = this.#store;
    const isFirst = !indexes.isComplete(region.regionId);
    const build = indexes.beginBuild(region.regionId);
    const isCancelled = (): boolean => this.#isClosed || build.isCancelled() || !hasRows(region);
    let [unflushed, earliest] = [0, Infinity];
    try {
      for await (const rows of expiringRows(region, overlay)) {
        if (isCancelled()) return;
        for (const { key, value } of rows) {
          const expiresAt = expiryOf(value);
          if (expiresAt === Infinity) continue;
          build.add({ key, expiresAt });
          earliest = Math.min(earliest, expiresAt);
          unflushed++;
        }
        await maybeYield();
        if (unflushed < BATCH_SIZE) continue;
        unflushed = 0;
        await overlay.flush();
      }
    } catch (thrown) {
      const error = RheaError.from(thrown);
      if (isCancelled()) return;
      if (error.code !== "CORRUPTION") throw error;
      region.reportFault(error);
    }
    if (isCancelled()) return;
    // A hint that an earlier release stored may be above an expired row.
    if (isFirst && earliest < (region.expiries.earliest ?? 0)) {
      region.expiries.note(earliest);
      overlay.markDirty(region);
    }
    build.finish();
    overlay.scheduleFlush();
  }

  async #delete(ranges: readonly KeyRange[], maybeYield: () => Promise<void>): Promise<void> {
    const { kv, overlay } = this.#store;
    const isClosed = (): boolean => this.#isClosed;
    if (ranges.length === 0 || isClosed()) return;
    await overlay.flush();
    let unflushed = 0;
    for (const range of ranges) {
      if (isClosed()) return;
      for await (const rows of inSlices(kv.iterate(range), 512)) {
        if (isClosed()) return;
        for (const { key } of rows) overlay.put(key, undefined);
        if ((unflushed += rows.length) >= BATCH_SIZE) {
          unflushed = 0;
          await overlay.flush();
        } else overlay.scheduleFlush();
        await maybeYield();
      }
    }
  }
}
