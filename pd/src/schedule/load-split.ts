/**
 * Load-based splitting: decides whether to split a region that a store reports as hot (docs/internals/regions.md).
 * Pure.
 */
import { toLatin1 } from "@rhea/common";
import { LIMITS, loadOf, type HotRange } from "@rhea/proto";
import { describeRegion, isInKeyspaceRange, isJoint, isLiveStore, peerOnStore } from "../cluster/index.js";
import type { ClusterView, RegionView, StoreView } from "../cluster/index.js";
import { PRIORITY, splitStep, type Proposal } from "../operations/index.js";
import { isSchedulable } from "./balance-filters.js";
import type { ScheduleContext } from "./context.js";

/** A region below this share of both split thresholds counts as small. A split by size never produces one. */
const SMALL_RATIO = 1 / 4;

/** The split, or the reason against it. The store repeats its report while the region stays hot. */
export function planLoadSplit(hot: HotRange, storeId: number, context: ScheduleContext): Proposal | string {
  const { view } = context;
  const { loadSplitKeysPerSecond, loadSplitAfterMs, loadSplitMaxRegions } = view.settings;
  const { regionId, keysPerSecond } = hot;
  if (loadSplitKeysPerSecond === 0 || keysPerSecond < loadSplitKeysPerSecond) return "it is not hot by the settings";
  const region = view.regions.get(regionId);
  const key = toLatin1(hot.splitKey);
  if (region?.version !== hot.version || !divides(key, region) || peerOnStore(region, storeId) === undefined)
    return "it has changed since";
  if (isInKeyspaceRange(key)) return "its key is in the range of the keyspaces";
  if (isJoint(region) || !isSchedulable(region, "split", context)) return "it is busy";

  // An extra region has a cost, so split only if another store could take half the load and still be less busy than
  // this store is now.
  const own = Math.max(keysPerSecond, storeLoad(view.stores.get(storeId)));
  const least = minOtherLoad(storeId, context);
  if (least + keysPerSecond / 2 >= own) return `no store serves much less than the ${own} keys/s of store ${storeId}`;
  const atLimit = region.peers.find((peer) => smallRegionsOn(peer.storeId, view) >= loadSplitMaxRegions);
  if (atLimit !== undefined)
    return `store ${atLimit.storeId} has the ${loadSplitMaxRegions} small regions that are allowed`;

  const served = `served ${keysPerSecond} keys/s on store ${storeId} for ${loadSplitAfterMs / 1000} s, ${loadSplitKeysPerSecond} allowed`;
  const where = `splitting where ${hot.percentBelow} % of the load is below`;
  return {
    regionId,
    kind: "split",
    origin: "checker",
    steps: [splitStep([key])],
    priority: PRIORITY.normal,
    reason: `${describeRegion(region)} ${served}, and the least busy store serves ${least}: ${where}`,
  };
}

function divides(key: string, { startKey, endKey }: RegionView): boolean {
  return key.length <= LIMITS.keyBytes && key > startKey && (endKey === "" || key < endKey);
}

/** Keys per second by the store's last statistics. */
function storeLoad(store: StoreView | undefined): number {
  if (store?.stats === undefined) return 0;
  const { keysRead, keysWritten, bytesRead, bytesWritten, intervalStart, intervalEnd } = store.stats;
  const load = loadOf(keysRead + keysWritten, bytesRead + bytesWritten);
  return Math.round((1000 * load) / Math.max(1, intervalEnd - intervalStart));
}

/** The lowest load among the other stores that could take load; Infinity if there is none. */
function minOtherLoad(storeId: number, { view, nowMs }: ScheduleContext): number {
  let least = Infinity;
  for (const store of view.stores.all()) {
    const mayTake = store.lifecycle === "up" && store.stats !== undefined && isLiveStore(store, nowMs, view.settings);
    if (mayTake && store.storeId !== storeId) least = Math.min(least, storeLoad(store));
  }
  return least;
}

function smallRegionsOn(storeId: number, { regions, settings }: ClusterView): number {
  let count = 0;
  for (const regionId of regions.usage(storeId).regionIds) {
    const { approximateSize = 0, approximateKeys = 0 } = regions.get(regionId) ?? {};
    if (Math.max(approximateSize / settings.regionMaxBytes, approximateKeys / settings.regionMaxKeys) < SMALL_RATIO)
      count++;
  }
  return count;
}
