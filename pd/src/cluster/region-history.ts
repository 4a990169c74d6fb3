/**
 * What the region map remembers of splits and merges. A region is evicted from the map when a newer one overlaps it.
 * Remembering that lets PD reject its delayed reports, and end its operation after a merge. Manual splits are
 * remembered so that PD does not merge them again soon.
 *
 * The history is in memory only, and drops its oldest entries, so a missing entry proves nothing.
 */
import { setBounded } from "@rhea/common";
import { descriptorOf, rangeCovers, rangesOverlap, type RegionDescriptor } from "./region.js";

/** The size limit of each map. */
const MAX_ENTRIES = 10_000;
/**
 * A region counts as idle up to these rates. They are far below the threshold of a load split, so merging two idle
 * regions cannot trigger one.
 */
const LOAD = { keysPerS: 10, bytesPerS: 100 * 1024 } as const;
/** Rates are computed over at least this interval, because a report triggered by a change may cover only a few ms. */
const MIN_INTERVAL_MS = 5_000;

type Traffic = Readonly<Record<"keysRead" | "keysWritten" | "bytesRead" | "bytesWritten" | "intervalMs", number>>;

/** Whether a report shows more than negligible traffic. */
export function hasLoad({ keysRead, keysWritten, bytesRead, bytesWritten, intervalMs }: Traffic): boolean {
  const seconds = Math.max(intervalMs, MIN_INTERVAL_MS) / 1000;
  return keysRead + keysWritten > LOAD.keysPerS * seconds || bytesRead + bytesWritten > LOAD.bytesPerS * seconds;
}

/** Read access to {@link RegionHistory}. */
export type HistoryView = Pick<RegionHistory, "mergedInto" | "manualSplitAtMs">;

export class RegionHistory {
  /** Maps the id of an evicted region to the descriptor that evicted it. */
  readonly #successors = new Map<number, { readonly by: RegionDescriptor; readonly coversRange: boolean }>();
  /** Split key -> monotonic ms. */
  readonly #manualSplits = new Map<string, number>();

  recordEviction(evicted: RegionDescriptor, by: RegionDescriptor): void {
    const successor = { by: descriptorOf(by), coversRange: rangeCovers(by, evicted) };
    setBounded(this.#successors, evicted.regionId, successor, MAX_ENTRIES);
  }

  /** The region is in the map again: it had split, and its child was reported first. */
  clearEviction(regionId: number): void {
    this.#successors.delete(regionId);
  }

  /** A newer region that has overlapped this descriptor, even if those keys have since gone to an unreported child. */
  outdatedBy(descriptor: RegionDescriptor): RegionDescriptor | undefined {
    const by = this.#successors.get(descriptor.regionId)?.by;
    return by !== undefined && by.version >= descriptor.version && rangesOverlap(by, descriptor) ? by : undefined;
  }

  /** The id of the region that took over all keys of this one. */
  mergedInto(regionId: number): number | undefined {
    const successor = this.#successors.get(regionId);
    return successor?.coversRange === true ? successor.by.regionId : undefined;
  }

  recordManualSplit(boundary: string, nowMs: number): void {
    setBounded(this.#manualSplits, boundary, nowMs, MAX_ENTRIES);
  }

  /** When a manual split created this boundary; -Infinity if none is recorded. */
  manualSplitAtMs(boundary: string): number {
    return this.#manualSplits.get(boundary) ?? -Infinity;
  }
}
