/**
 * Background TTL expiry for the regions that this store leads: advances each region's replicated clock and proposes the
 * deletion of expired rows.
 */
import { RheaError } from "@rhea/common";
import type { StoreEnvironment } from "../base/api.js";
import { createBackgroundYielder, createYielder } from "../base/time-slices.js";
import type { Region } from "../region/region.js";
import { SweepPass, type SweepCursor } from "./sweep-pass.js";

/**
 * Time that no entry records is lost at a restart, so frequent restarts would prevent expiry. A no-op is therefore
 * proposed when unrecorded time reaches this share of the time to the next expiry, or of the uptime, within these
 * bounds.
 */
const UNRECORDED_TIME = { share: 1 / 4, leastMs: 2_000, mostMs: 300_000 } as const;
/** Clock advances per tick. Each wakes a quiesced raft group. */
const MAX_CLOCK_ADVANCES = 256;
/** How many passes run a step at a time. The others queue, so one region's backlog does not delay the rest. */
const WORKERS = 8;
/** Each pass holds engine iterators and a batch of keys. */
const MAX_PASSES = 256;
/** Grace periods are checked between ticks too, because they take up most of the delay that watchers may see. */
const HALF_TICK_MS = 500;
/** After the scan of a region without an index, scans pause for this multiple of its cost. */
const SCAN_THROTTLE_RATIO = 20;
/** Scanning continues while the accumulated throttle delay is below one tick. */
const MAX_THROTTLE_DEBT_MS = 1_000;

export class Sweeper {
  readonly #env: StoreEnvironment;
  readonly #startedMs: number;
  readonly #cursors = new WeakMap<Region, SweepCursor | undefined>();
  /** Indexed regions that wait for a pass, in order. */
  readonly #due = new Set<Region>();
  readonly #dueAtHalfTick = new Set<Region>();
  /** Regions with a pass in progress. */
  readonly #sweeping = new Set<Region>();
  /** Passes that wait for their next step, in order. */
  readonly #paused: AsyncGenerator<void>[] = [];
  #workers = 0;
  #scansThrottledUntilMs = 0;
  #isScanning = false;

  constructor(env: StoreEnvironment) {
    this.#env = env;
    this.#startedMs = env.clock.monotonicMs();
  }

  /** Called once a second. What fails is due again later. */
  tick(regions: Iterable<Region>): void {
    const nowMs = this.#env.clock.monotonicMs();
    const due: { region: Region; overdueMs: number }[] = [];
    const behind: { region: Region; overdueMs: number }[] = [];
    for (const region of regions) {
      const { earliest = Infinity } = region.expiries;
      const nextEnd = Math.min(earliest, region.context.keyspaces.earliestLeaseEnd(region));
      if (!region.isLeader) this.#cursors.delete(region);
      if (nextEnd === Infinity || !region.isLeader) continue;
      const [now, timestamp] = [region.time.now(), region.time.timestamp];
      if (earliest <= now && !region.isFenced) due.push({ region, overdueMs: now - earliest });
      const shareMs = UNRECORDED_TIME.share * Math.min(nextEnd - timestamp, nowMs - this.#startedMs);
      const overdueMs = now - timestamp - Math.min(Math.max(shareMs, UNRECORDED_TIME.leastMs), UNRECORDED_TIME.mostMs);
      if (overdueMs >= 0) behind.push({ region, overdueMs });
    }
    for (const region of oldestFirst(behind).slice(0, MAX_CLOCK_ADVANCES))
      region.advanceClock().catch((error: unknown) => this.#onFailed(region, error));
    this.#sweep(oldestFirst(due));
    this.#dueAtHalfTick.clear();
    if (due.length > 0) this.#env.scheduler.setTimer(HALF_TICK_MS, () => this.#sweep([...this.#dueAtHalfTick]));
  }

  #sweep(regions: readonly Region[]): void {
    const unindexed: Region[] = [];
    for (const region of regions) {
      if (region.context.expiryIndexes.isComplete(region.regionId)) this.#due.add(region);
      else unindexed.push(region);
    }
    while (this.#workers < WORKERS && this.#admit()) void this.#work();
    if (unindexed.length > 0 && !this.#isScanning) void this.#scan(unindexed);
  }

  /** Queues the pass of the first due region that has none. False if there is no such region, or no capacity. */
  #admit(): boolean {
    if (this.#paused.length + this.#workers >= MAX_PASSES) return false;
    for (const region of this.#due) {
      if (this.#sweeping.has(region)) continue;
      this.#due.delete(region);
      this.#paused.push(this.#startPass(region).steps);
      return true;
    }
    return false;
  }

  async #work(): Promise<void> {
    const maybeYield = createYielder(this.#env.clock, this.#env.scheduler);
    this.#workers++;
    for (let steps = this.#paused.shift(); steps !== undefined; steps = this.#paused.shift()) {
      if ((await steps.next()).done !== true) this.#paused.push(steps);
      await maybeYield();
      this.#admit();
    }
    this.#workers--;
  }

  /** Sweeps regions by scanning them, until the first build of their index has finished. */
  async #scan(regions: readonly Region[]): Promise<void> {
    const { clock, scheduler } = this.#env;
    const maybeYield = createBackgroundYielder(clock, scheduler);
    this.#isScanning = true;
    for (const region of regions) {
      if (this.#scansThrottledUntilMs > clock.monotonicMs() + MAX_THROTTLE_DEBT_MS) break;
      if (this.#sweeping.has(region)) continue;
      const { pass, steps } = this.#startPass(region);
      while ((await steps.next()).done !== true) await maybeYield();
      const fromMs = Math.max(clock.monotonicMs(), this.#scansThrottledUntilMs);
      this.#scansThrottledUntilMs = fromMs + SCAN_THROTTLE_RATIO * pass.costMs;
    }
    this.#isScanning = false;
  }

  /** The caller must run all steps. They never throw. */
  #startPass(region: Region): { pass: SweepPass; steps: AsyncGenerator<void> } {
    const pass = new SweepPass(region, this.#cursors.get(region));
    this.#sweeping.add(region);
    return { pass, steps: this.#run(region, pass) };
  }

  async *#run(region: Region, pass: SweepPass): AsyncGenerator<void> {
    try {
      if ((region.expiries.earliest ?? Infinity) <= region.time.now()) yield* pass.steps();
    } catch (error) {
      this.#onFailed(region, error);
    }
    this.#sweeping.delete(region);
    this.#cursors.set(region, region.isLeader ? pass.cursor : undefined);
    if (pass.graceEndsAt <= region.time.now() + HALF_TICK_MS) this.#dueAtHalfTick.add(region);
  }

  #onFailed(region: Region, thrown: unknown): void {
    const error = RheaError.from(thrown);
    const fields = { regionId: region.regionId, code: error.code };
    if (error.code === "CORRUPTION") region.reportFault(error);
    else this.#env.logger.log(error.retryable ? "debug" : "warn", `expiry is put off: ${error.message}`, fields);
  }
}

function oldestFirst(items: { region: Region; overdueMs: number }[]): Region[] {
  return items.sort((a, b) => b.overdueMs - a.overdueMs).map(({ region }) => region);
}
