/** What a store says of all its regions together. */
import type { LoadCounts } from "../region/load.js";
import type { Region } from "../region/region.js";
import type { RegionFault } from "./api.js";

/** Sums since the start; the size, in bytes, is of now. */
export interface LoadTotals extends LoadCounts {
  readonly approximateSize: number;
}

/** Sums over the live regions among these. */
export function sumLoads(regions: Iterable<Region>): LoadTotals {
  const sum = { bytesRead: 0, keysRead: 0, bytesWritten: 0, keysWritten: 0, approximateSize: 0 };
  for (const { load, state } of regions) {
    if (state !== "live") continue;
    const { bytesRead, keysRead, bytesWritten, keysWritten } = load.total;
    sum.bytesRead += bytesRead;
    sum.keysRead += keysRead;
    sum.bytesWritten += bytesWritten;
    sum.keysWritten += keysWritten;
    sum.approximateSize += load.approximateSize;
  }
  return sum;
}

/** A peer that a store's log knows; confVer 0: what it knows of its region counts for nothing. */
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
