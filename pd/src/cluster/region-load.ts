/**
 * Moving averages of region load, for the hot-region schedulers. Load is keys per second, with every 4 KiB counted as
 * one more key.
 */
import { loadOf } from "@rhea/proto";
import type { RegionView } from "./region.js";

/** Time constant of the moving average, ms. */
const SMOOTH_MS = 15_000;
/**
 * A region with traffic reports every 5 s, and an idle one every 30 s. A gap beyond this timeout counts as zero load.
 */
const REPORT_TIMEOUT_MS = 12_000;
/**
 * A region is moved only after its load has lasted this long: by then the average is within 5 %, and earlier load has
 * decayed.
 */
const STEADY_MS = 45_000;
/** Regions below this share of `hotRegionLoad` are not tracked. */
const FLOOR_RATIO = 0.1;

export interface RegionLoad {
  readonly read: number;
  readonly write: number;
  /** The load is sustained and still present. */
  readonly isSteady: boolean;
}

interface Entry {
  read: number;
  write: number;
  atMs: number;
  /** Since when the load has been sustained, with this key range. */
  sinceMs: number;
  version: number;
}

/** Read access to {@link RegionLoadTable}. */
export interface RegionLoadView {
  of(regionId: number, nowMs: number): RegionLoad | undefined;
  regionIds(): Iterable<number>;
}

function decay({ atMs }: Entry, nowMs: number): number {
  return Math.exp(-Math.max(0, nowMs - atMs - REPORT_TIMEOUT_MS) / SMOOTH_MS);
}

/** In memory only: a new PD leader starts empty. */
export class RegionLoadTable implements RegionLoadView {
  readonly #entries = new Map<number, Entry>();

  of(regionId: number, nowMs: number): RegionLoad | undefined {
    const entry = this.#entries.get(regionId);
    if (entry === undefined) return undefined;
    const decayFactor = decay(entry, nowMs);
    const isSteady = decayFactor === 1 && entry.atMs - entry.sinceMs >= STEADY_MS;
    return { read: entry.read * decayFactor, write: entry.write * decayFactor, isSteady };
  }

  regionIds(): Iterable<number> {
    return this.#entries.keys();
  }

  /** Records the region's last report. `hotLoad`: the setting `hotRegionLoad`. */
  record(region: RegionView, hotLoad: number): void {
    const { regionId, version, intervalMs, reportedAtMs: nowMs } = region;
    // A new leader's first report has no interval, and counts all that it applied as a follower.
    if (intervalMs <= 0) return;
    const read = (loadOf(region.keysRead, region.bytesRead) * 1000) / intervalMs;
    const write = (loadOf(region.keysWritten, region.bytesWritten) * 1000) / intervalMs;
    const isLow = read + write < hotLoad * FLOOR_RATIO;
    let entry = this.#entries.get(regionId);
    if (entry === undefined) {
      if (isLow) return;
      this.#entries.set(regionId, (entry = { read: 0, write: 0, atMs: nowMs, sinceMs: nowMs, version }));
    }
    const weight = 1 - Math.exp(-intervalMs / SMOOTH_MS);
    const oldWeight = decay(entry, nowMs - intervalMs) * (1 - weight);
    entry.read = entry.read * oldWeight + read * weight;
    entry.write = entry.write * oldWeight + write * weight;
    // A report triggered by an operation step covers only a few ms, so low load in it does not mean a pause.
    const hasPaused = (isLow && intervalMs >= 1000) || nowMs - entry.atMs > 2 * REPORT_TIMEOUT_MS;
    if (hasPaused || entry.version !== version || entry.read + entry.write < hotLoad / 2) entry.sinceMs = nowMs;
    entry.atMs = nowMs;
    entry.version = version;
  }

  /** Forgets the regions that have cooled down, or are gone. */
  prune(hotLoad: number, nowMs: number): void {
    for (const [regionId, entry] of this.#entries) {
      const load = (entry.read + entry.write) * decay(entry, nowMs);
      if (load < hotLoad * FLOOR_RATIO) this.#entries.delete(regionId);
    }
  }
}
