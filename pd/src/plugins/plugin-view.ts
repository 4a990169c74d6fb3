/**
 * What plugins see. All of it is copied, so that nothing they do to it reaches PD's model. The field names are a public
 * API (docs/guides/pd-plugins.md).
 */
import { isVoter, storeHealth, type ClusterView, type RegionView, type StoreView } from "../cluster/index.js";
import { isLivePeer } from "../operations/index.js";
import { isHealthyRegion, type ScheduleContext } from "../schedule/index.js";

function regionFor(region: RegionView, context: ScheduleContext) {
  const { regionId, startKey, endKey, leaderStoreId, approximateSize, approximateKeys, intervalMs } = region;
  const { bytesRead, bytesWritten, keysRead, keysWritten } = region;
  return {
    regionId,
    startKey,
    endKey,
    leaderStoreId,
    peers: region.peers.map((peer) => ({
      storeId: peer.storeId,
      isVoter: isVoter(peer),
      isLive: isLivePeer(region, peer, context.view, context.nowMs),
    })),
    approximateSize,
    approximateKeys,
    traffic: { intervalMs, bytesRead, bytesWritten, keysRead, keysWritten },
    isHealthy: isHealthyRegion(region, context),
    isBusy: context.isBusy(regionId),
  };
}

function storeFor(store: StoreView, context: ScheduleContext) {
  const { storeId, name, lifecycle, stats } = store;
  const { view, nowMs } = context;
  const [usage, influence] = [view.regions.usage(storeId), context.influence(storeId)];
  return {
    storeId,
    name,
    labels: { ...store.labels },
    state: lifecycle === "up" ? storeHealth(store, nowMs, view.settings) : lifecycle,
    capacity: stats?.capacity ?? 0,
    available: stats?.available ?? 0,
    regionCount: usage.regionIds.size + influence.regions,
    leaderCount: usage.leaderRegionIds.size + influence.leaders,
  };
}

export type PluginRegion = ReturnType<typeof regionFor>;
export type PluginCluster = ReturnType<typeof viewFor>;

/** Makes the `cluster` that plugins get. Each call of it copies what it returns. */
export function viewFor(clusterId: number, context: ScheduleContext) {
  const { regions, stores }: ClusterView = context.view;
  const region = (regionId: number): PluginRegion | undefined => {
    const found = regions.get(regionId);
    return found && regionFor(found, context);
  };
  return {
    clusterId,
    nowMs: context.nowMs,
    region,
    store(storeId: number) {
      const found = stores.get(storeId);
      return found && storeFor(found, context);
    },
    stores: () => stores.all().flatMap((store) => (store.lifecycle === "tombstone" ? [] : storeFor(store, context))),
    *regionsOn(storeId: number): Generator<PluginRegion> {
      for (const regionId of regions.usage(storeId).regionIds) {
        const found = region(regionId);
        if (found !== undefined) yield found;
      }
    },
  };
}
