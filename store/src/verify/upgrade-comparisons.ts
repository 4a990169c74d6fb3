/**
 * Compares the replicas of every region after an upgrade from release 0.1.0, whose stale reads could make them diverge.
 * The repair of each store's tables cannot see that.
 *
 * Once all stores are upgraded, each compares the key ranges that it leads, and any that it comes to lead, once. Stores
 * do not tell each other what they have compared, so a range whose leader moves is compared again rather than missed.
 * A restart before the end begins anew.
 */
import {
  RheaError,
  firstWhere,
  overlaps,
  backoffMs,
  subtractRanges,
  type Environment,
  type KeyRange,
  type TimerHandle,
} from "@rhea/common";
import { UPGRADE_COMPARISONS_KEY } from "../format/keys.js";
import { encodeJsonRecord } from "../format/region-record.js";
import type { Overlay } from "../overlay/overlay.js";
import type { Comparison } from "./compare-region.js";

/** A replica on this store, as it is now. */
export interface HostedRegion {
  readonly regionId: number;
  readonly isLeader: boolean;
  readonly descriptor: KeyRange & { readonly peers: readonly unknown[] };
}

export interface UpgradeComparisonsOptions {
  readonly env: Pick<Environment, "clock" | "scheduler" | "logger">;
  readonly overlay: Pick<Overlay, "get" | "put" | "scheduleFlush">;
  readonly regions: () => Iterable<HostedRegion>;
  /** Whether comparisons should be postponed. */
  readonly isBusy: () => boolean;
  readonly compare: (regionId: number) => Promise<Pick<Comparison, "verdict" | "replicas" | "position">>;
}

/** The pause between passes. It doubles while a pass leaves something open, as when a store is down. */
const BACKOFF = { firstMs: 2_000, maxMs: 600_000 };
/** How long a store keeps looking out for leaders that move here before their region has been compared. */
const WATCH_MS = 3_600_000;

/** Records that the comparisons are due. The record must be durable no later than the new feature level. */
export function requireUpgradeComparisons(overlay: Pick<Overlay, "put">): void {
  overlay.put(UPGRADE_COMPARISONS_KEY, encodeJsonRecord({}));
}

export class UpgradeComparisons {
  readonly #options: UpgradeComparisonsOptions;
  /** What this store has not compared, in order. */
  #remaining: readonly KeyRange[] = [{ start: "", end: "" }];
  /** Of the current pass. */
  #counts = { regions: 0, divergentRegions: 0 };
  /** When the cluster was first seen to be upgraded. */
  #startedMs: number | undefined;
  #retries = 0;
  #timer: TimerHandle | undefined;
  #isClosed = false;

  constructor(options: UpgradeComparisonsOptions) {
    this.#options = options;
  }

  /** Does nothing unless the comparisons are due. */
  start(): void {
    if (this.#options.overlay.get(UPGRADE_COMPARISONS_KEY) !== undefined) this.#schedulePass();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #schedulePass(): void {
    this.#timer = this.#options.env.scheduler.setTimer(backoffMs(BACKOFF, this.#retries), () => void this.#runPass());
  }

  async #runPass(): Promise<void> {
    const { overlay } = this.#options;
    const isOver = await this.#compareDue();
    if (this.#isClosed) return;
    if (!isOver) {
      this.#schedulePass();
      return;
    }
    overlay.put(UPGRADE_COMPARISONS_KEY, undefined);
    overlay.scheduleFlush();
  }

  /** Returns whether nothing is left to do, now or later. */
  async #compareDue(): Promise<boolean> {
    const { env, regions, isBusy } = this.#options;
    this.#startedMs ??= env.clock.monotonicMs();
    this.#counts = { regions: 0, divergentRegions: 0 };
    const due = [...regions()].filter((region) => this.#isDue(region));
    for (const region of due)
      if (this.#isDue(region) && !this.#isClosed && !isBusy()) await this.#compare(region.regionId);
    const regionsLeft = due.filter((region) => this.#isDue(region)).length;
    this.#retries = regionsLeft === 0 ? 0 : this.#retries + 1;
    if (due.length === 0) return env.clock.monotonicMs() - this.#startedMs >= WATCH_MS;
    const level = this.#counts.divergentRegions > 0 ? "warn" : "info";
    const what = regionsLeft === 0 ? "compared" : "has yet to compare";
    env.logger.log(level, `${what} the replicas of its regions after the upgrade`, { ...this.#counts, regionsLeft });
    return false;
  }

  #isDue({ isLeader, descriptor }: HostedRegion): boolean {
    if (!isLeader || descriptor.peers.length < 2) return false;
    const next = this.#remaining[firstWhere(this.#remaining, ({ end }) => end === "" || end > descriptor.start)];
    return next !== undefined && overlaps(next, descriptor);
  }

  /** A range counts as compared once all its replicas have answered, whatever they said. */
  async #compare(regionId: number): Promise<void> {
    try {
      const { verdict, replicas, position } = await this.#options.compare(regionId);
      if (replicas.some(({ state }) => state === "silent")) return;
      this.#remaining = this.#remaining.flatMap((range) => subtractRanges(range, [position.descriptor]));
      this.#counts.regions++;
      if (verdict !== "equal") this.#counts.divergentRegions++;
    } catch (error) {
      const why = RheaError.from(error).message;
      this.#options.env.logger.log("info", "could not compare replicas, will retry", { regionId, why });
    }
  }
}
