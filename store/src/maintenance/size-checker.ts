/**
 * Scans the regions whose size the store's sample does not give: small ones, and once each region that an earlier
 * release wrote (docs/internals/regions.md).
 */
import type { Extent } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import { createBackgroundYielder, createYielder, scanCostMs } from "../base/time-slices.js";
import { inSlices } from "../kv/engine.js";
import { isSelected, keysInRow, sampledRanges, totalOf, type WeightedKey } from "../overlay/key-sample.js";
import { whyUnsplittable } from "../region/keyspace/unsplittable.js";
import type { Region } from "../region/region.js";
import type { ScanKind } from "../region/size/region-size.js";

const SLICE_ROWS = 512;
/** The fixed cost of starting a scan. */
const BEGIN_COST_MS = 0.3;
/** The estimated time that each kind of scan may take per second. */
const BUDGET_MS: Record<ScanKind, number> = { urgent: 200, routine: 10, sampling: 200 };
/**
 * After a scan, the next routine one waits this many times as long as it took. Most writes change a size by little, and
 * one that moves the sample by an eighth makes the scan urgent.
 */
const RESCAN = { waitRatio: 2_000, maxWaitMs: 60_000 } as const;

const costMsOf = ({ keys, bytes }: Extent): number => BEGIN_COST_MS + scanCostMs(keys, bytes);

export class SizeChecker {
  /** PD's split threshold; infinite until PD has sent its configuration. */
  limit: Extent = { bytes: Infinity, keys: Infinity };
  readonly #env: StoreEnvironment;
  /** Regions that need a scan, oldest first. */
  readonly #due = new Set<Region>();
  /** The monotonic time before which a region gets no routine scan. */
  readonly #rescanAtMs = new WeakMap<Region, number>();
  readonly #creditMs = { ...BUDGET_MS };
  readonly #running = new Set<ScanKind>();
  #isClosed = false;

  constructor(env: StoreEnvironment) {
    this.#env = env;
  }

  /** Records that a region has started or changed. */
  note(region: Region): void {
    if (region.size.dueScan !== undefined) this.#due.add(region);
  }

  /** Called once a second. A region whose scan fails stays due. */
  async tick(): Promise<void> {
    await Promise.all([this.#run("urgent"), this.#run("routine"), this.#run("sampling")]);
  }

  /** The keys among which a split chooses: the region's sample, or all keys of a small region. */
  async splitCandidates(region: Region): Promise<WeightedKey[]> {
    const { size, context } = region;
    const maybeYield = createYielder(this.#env.clock, this.#env.scheduler);
    if (!size.isSampled) await this.#scan(region, maybeYield);
    if (size.isEstimated || !size.isSampled) return context.sample.keysIn(sampledRanges(region.descriptor));
    const all: WeightedKey[] = [];
    await this.#scan(region, maybeYield, all);
    return all;
  }

  close(): void {
    this.#isClosed = true;
  }

  async #run(kind: ScanKind): Promise<void> {
    this.#creditMs[kind] = Math.min(this.#creditMs[kind], 0) + BUDGET_MS[kind];
    if (this.#running.has(kind) || this.#due.size === 0) return;
    const { clock, scheduler } = this.#env;
    const maybeYield = (kind === "urgent" ? createYielder : createBackgroundYielder)(clock, scheduler);
    this.#running.add(kind);
    try {
      for (const region of Array.from(this.#due)) {
        const { size, state, fault } = region;
        // A scan would first sort all unflushed writes.
        if (this.#creditMs[kind] <= 0 || region.context.overlay.isBehind) return;
        if (size.dueScan === undefined || state !== "live" || fault !== undefined) this.#due.delete(region);
        if (size.dueScan !== kind || !this.#isSteady(region)) continue;
        if (kind === "routine" && clock.monotonicMs() < (this.#rescanAtMs.get(region) ?? 0)) continue;
        // Requeue at the back, even if the scan fails.
        this.#due.delete(region);
        this.#due.add(region);
        const costMs = costMsOf(await this.#scan(region, maybeYield));
        this.#creditMs[kind] -= costMs;
        this.#rescanAtMs.set(region, clock.monotonicMs() + Math.min(RESCAN.waitRatio * costMs, RESCAN.maxWaitMs));
      }
    } finally {
      this.#running.delete(kind);
    }
  }

  /** Counts a region's rows, completes its sample, and returns what it has read. Adds every key to `all`. */
  async #scan(region: Region, maybeYield: () => Promise<void>, all?: WeightedKey[]): Promise<Extent> {
    const { size, context, descriptor } = region;
    const [ranges, take, { isSampled }] = [sampledRanges(descriptor), size.beginScan(), size];
    let found: Extent = { bytes: 0, keys: 0 };
    // After a rollback, an earlier release may have changed rows that are in the sample.
    for (const row of isSampled ? [] : context.sample.keysIn(ranges)) await this.#resample(region, row.key);
    for (const range of ranges) {
      for await (const slice of inSlices(context.overlay.iterate(range), SLICE_ROWS)) {
        const rows = slice.map(({ key, value }) => ({ key, bytes: key.length + value.length, keys: keysInRow(key) }));
        found = totalOf([found, ...rows]);
        all?.push(...rows);
        for (const { key, bytes } of isSampled ? [] : rows)
          if (isSelected(key, bytes)) await this.#resample(region, key);
        await maybeYield();
        if (this.#isClosed) return found;
      }
    }
    await maybeYield(); // many empty regions in a row must yield too
    if (!this.#isSteady(region)) return found;
    const hasChanged = size.isGuess || found.bytes !== size.bytes || found.keys !== size.keys;
    const isKeyspace = whyUnsplittable(descriptor, context.overlay) !== undefined;
    if (!take(isKeyspace ? size : found)) return found;
    context.overlay.markDirty(region);
    context.overlay.scheduleFlush();
    if (hasChanged && region.isLeader) context.onChanged(region);
    return found;
  }

  /** Reads the row again, because it may have been written since the scan began. */
  async #resample({ context }: Region, key: string): Promise<void> {
    await context.kv.prefetch?.([key], "normal");
    if (!this.#isClosed) context.sample.update(key, context.overlay.get(key));
  }

  /** A region's records must not be written while it installs a snapshot, or after it was destroyed. */
  #isSteady({ state, fault, exclusive, isIncomplete }: Region): boolean {
    return !this.#isClosed && state === "live" && fault === undefined && exclusive === undefined && !isIncomplete;
  }
}
