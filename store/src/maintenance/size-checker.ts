/**
 * Schedules the throttled background scans that measure region sizes, which PD splits and merges by
 * (docs/internals/regions.md).
 */
import type { Extent } from "@rhea/proto";
import { measureRegion, type SizeScan } from "../region/measure.js";
import type { Region } from "../region/region.js";
import type { StoreEnvironment } from "../base/api.js";
import { createBackgroundYielder, createYielder, scanCostMs } from "../base/time-slices.js";

/** The fixed cost of starting a scan. */
const BEGIN_COST_MS = 0.3;
/** A worker continues while its accumulated throttle delay is below one tick. */
const MAX_THROTTLE_DEBT_MS = 1_000;
/** All replicas rescan at about the same time, so a quorum cannot avoid a scan that runs at full speed. */
const ROUTINE_SLEEP_RATIO = 7;
/** Split keys are still even enough after this fraction of the rows has changed. */
const MAX_CHANGED_RATIO = 1 / 4;

/** Scans one region at a time, then pauses for `throttleRatio` times the scan's cost. */
interface Worker {
  readonly isUrgent: boolean;
  readonly throttleRatio: number;
  readonly createYielder: typeof createYielder;
  current: Region | undefined;
  throttledUntilMs: number;
}

const costMs = ({ load }: Region): number => BEGIN_COST_MS + scanCostMs(load.approximateKeys, load.approximateSize);

export class SizeChecker {
  /** PD's split threshold; infinite until PD has sent its configuration. */
  limit: Extent = { bytes: Infinity, keys: Infinity };
  readonly #env: StoreEnvironment;
  /** Regions that need a scan, and since when. */
  readonly #due = new Map<Region, number>();
  readonly #workers: readonly Worker[] = [
    { isUrgent: true, throttleRatio: 5, createYielder, current: undefined, throttledUntilMs: 0 },
    {
      isUrgent: false,
      throttleRatio: 100,
      createYielder: (clock, scheduler) => createBackgroundYielder(clock, scheduler, ROUTINE_SLEEP_RATIO),
      current: undefined,
      throttledUntilMs: 0,
    },
  ];
  /** The last scan of each large region that it found over the limit. */
  readonly #oversized = new WeakMap<Region, SizeScan>();
  #isClosed = false;

  constructor(env: StoreEnvironment) {
    this.#env = env;
  }

  /** Records that a region has started or changed. */
  note(region: Region): void {
    if (region.load.isDue && !this.#due.has(region)) this.#due.set(region, this.#env.clock.monotonicMs());
  }

  /** Called once a second. A region whose scan fails stays due. */
  async tick(): Promise<void> {
    if (this.#due.size > 0) await Promise.all(this.#workers.map((worker) => this.#run(worker)));
  }

  /** Scans a region now; what is found becomes its size. */
  async measure(region: Region, maybeYield = createYielder(this.#env.clock, this.#env.scheduler)): Promise<SizeScan> {
    const { load, context } = region;
    const take = load.beginScan();
    const sizeScan = await measureRegion(region, maybeYield);
    const hasChanged =
      load.sizeError === undefined || sizeScan.bytes !== load.approximateSize || sizeScan.keys !== load.approximateKeys;
    // The region's records must not be written while it installs a snapshot, or after it was destroyed.
    if (this.#isClosed || !isSteady(region) || !take(sizeScan)) return sizeScan;
    const isOversized = sizeScan.bytes > this.limit.bytes || sizeScan.keys > this.limit.keys;
    if (isOversized && load.isLarge) this.#oversized.set(region, sizeScan);
    else this.#oversized.delete(region);
    context.overlay.markDirty(region);
    context.overlay.scheduleFlush();
    if (hasChanged && region.isLeader) context.onChanged(region);
    return sizeScan;
  }

  /** Reuses the scan that made PD ask for the split, unless the range or much of the data has changed since. */
  async measureForSplit(region: Region): Promise<SizeScan> {
    const last = this.#oversized.get(region);
    this.#oversized.delete(region);
    const changedRows = region.load.sizeError?.rows ?? Infinity;
    return last !== undefined && changedRows < last.keys * MAX_CHANGED_RATIO ? last : this.measure(region);
  }

  close(): void {
    this.#isClosed = true;
  }

  async #run(worker: Worker): Promise<void> {
    const { clock, scheduler } = this.#env;
    const isThrottled = (): boolean =>
      this.#isClosed || worker.throttledUntilMs > clock.monotonicMs() + MAX_THROTTLE_DEBT_MS;
    if (worker.current !== undefined || isThrottled()) return;
    const maybeYield = worker.createYielder(clock, scheduler);
    for (const region of this.#queueOf(worker)) {
      if (isThrottled()) return;
      if (!region.load.isDue || !isSteady(region) || this.#workers.some(({ current }) => current === region)) continue;
      worker.current = region;
      // Requeue at the back, even if the scan fails.
      this.#due.set(region, clock.monotonicMs());
      await this.measure(region, maybeYield).finally(() => {
        worker.current = undefined;
        worker.throttledUntilMs =
          Math.max(clock.monotonicMs(), worker.throttledUntilMs) + worker.throttleRatio * costMs(region);
      });
    }
  }

  /** Orders by waiting time divided by cost, which favours small regions without starving large ones. */
  #queueOf({ isUrgent }: Worker): Region[] {
    const nowMs = this.#env.clock.monotonicMs();
    const queue: { region: Region; priority: number }[] = [];
    for (const [region, sinceMs] of this.#due) {
      const { load } = region;
      if (!load.isDue || region.state !== "live" || region.fault !== undefined) this.#due.delete(region);
      else if (isUrgent === (region.isLeader && load.isUrgent(this.limit)))
        queue.push({ region, priority: (nowMs - sinceMs) / costMs(region) });
    }
    return queue.sort((a, b) => b.priority - a.priority).map(({ region }) => region);
  }
}

function isSteady({ state, fault, exclusive, isIncomplete }: Region): boolean {
  return state === "live" && fault === undefined && exclusive === undefined && !isIncomplete;
}
