/** Aggregates over a store's peers, for heartbeats, metrics and status pages. */
import type { LoadCounts } from "../region/load.js";
import type { Region } from "../region/region.js";
import type { RegionFault } from "../base/api.js";

export const NO_LOAD: LoadCounts = { bytesRead: 0, keysRead: 0, bytesWritten: 0, keysWritten: 0 };

/** Adds what these regions have read and written since they were opened to `base`. */
export function sumLoads(base: LoadCounts, regions: Iterable<Region | undefined>): LoadCounts {
  const sum = { ...base };
  for (const region of regions) {
    const { bytesRead, keysRead, bytesWritten, keysWritten } = region?.load.total ?? NO_LOAD;
    sum.bytesRead += bytesRead;
    sum.keysRead += keysRead;
    sum.bytesWritten += bytesWritten;
    sum.keysWritten += keysWritten;
  }
  return sum;
}

/**
 * Why a store is busy: it is short of disk space, its log's disk does not answer, or its key-value engine cannot keep
 * up. Heartbeats carry these strings, and PD compares them by name.
 */
export const BUSY_REASONS = ["disk_space", "disk_stalled", "engine_behind"] as const;
export type BusyReason = (typeof BUSY_REASONS)[number];

/** A peer in the store's raft log. `confVer` is 0 if its view of the region is not authoritative. */
export interface HeldPeer {
  readonly regionId: number;
  readonly peerId: number;
  readonly confVer: number;
}

/** Lists the peers that have not ended, whatever their role or state. `orphans`: those without records. */
export function listHeldPeers(regions: Iterable<Region>, orphans: Iterable<RegionFault>): HeldPeer[] {
  const held = [...orphans].map(({ regionId, peerId }) => ({ regionId, peerId, confVer: 0 }));
  for (const { regionId, peerId, state, descriptor } of regions) {
    if (state === "destroyed") continue;
    held.push({ regionId, peerId, confVer: state === "awaiting" ? 0 : descriptor.epoch.confVer });
  }
  return held;
}

/** The peers that do not run. `orphans`: those without records. */
export function listFaults(regions: Iterable<Region>, orphans: Iterable<RegionFault>): RegionFault[] {
  const faults = [...orphans];
  for (const { regionId, peerId, fault, state } of regions)
    if (fault !== undefined && state !== "destroyed") faults.push({ regionId, peerId, error: fault });
  return faults;
}

/** Ids of the regions that await the stale-disk check or have a fault. */
export function listUnverified(waiting: readonly { readonly groupId: number }[], regions: Iterable<Region>): number[] {
  const faulty = [...regions].filter(({ fault }) => fault !== undefined);
  return [...waiting.map(({ groupId }) => groupId), ...faulty.map(({ regionId }) => regionId)];
}
