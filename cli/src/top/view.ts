/** What `top` shows, from what PD says. Pure. */
import { storeStateName, type Operation, type ScanRegionsResponse, type StoreInfo } from "@rhea/client";
import { healthText } from "../commands/cluster.js";
import { keyText } from "../output.js";
import { ratesBy, regionRates, storeRates } from "../rates.js";

/** PD's answers to one look. */
export interface Look extends Pick<ScanRegionsResponse, "routes" | "health"> {
  readonly stores: readonly StoreInfo[];
  readonly operations: readonly Operation[];
}

function storeView(info: StoreInfo) {
  const { store, stats } = info;
  return {
    storeId: store?.storeId ?? 0,
    name: store?.name ?? "",
    state: storeStateName(store?.state ?? 0),
    notes: [
      ...(info.diskLost ? ["disk lost"] : []),
      ...(info.connected ? [] : ["silent"]),
      ...(info.connected && stats?.isBusy === true ? ["busy"] : []),
    ],
    leaders: info.leaderCount,
    regions: info.regionCount,
    usedBytes: stats?.usedSize ?? 0,
    freeBytes: stats?.available ?? 0,
    perSecond: storeRates(info),
  };
}

/** The stores, the `limit` busiest regions (among equals the unhealthy, then the largest), and sums over all regions. */
export function viewOf({ stores, routes, health, operations }: Look, limit: number) {
  const healthOf = new Map(health.map((each) => [each.regionId, each]));
  const regions = routes.flatMap(({ region, leader }) => {
    if (region === null) return [];
    const state = healthOf.get(region.regionId);
    return {
      regionId: region.regionId,
      startKey: region.startKey,
      leaderStoreId: leader?.storeId ?? null,
      health: healthText(state, region),
      bytes: state?.approximateSize ?? 0,
      keys: state?.approximateKeys ?? 0,
      perSecond: regionRates(state),
    };
  });
  type Region = (typeof regions)[number];
  const load = ({ perSecond }: Region): number => perSecond.keysWritten + perSecond.keysRead;
  const isIll = (region: Region): number => Number(region.health !== "healthy");
  regions.sort((a, b) => load(b) - load(a) || isIll(b) - isIll(a) || b.bytes - a.bytes);
  return {
    regionCount: regions.length,
    underReplicated: regions.filter((region) => region.health === "under-replicated").length,
    withoutQuorum: regions.filter((region) => region.health === "no quorum").length,
    // Over regions, not stores: each replica counts a write.
    perSecond: ratesBy((name) => regions.reduce((sum, { perSecond }) => sum + perSecond[name], 0)),
    stores: stores.map(storeView),
    regions: regions.slice(0, limit).map((region) => ({ ...region, startKey: keyText(region.startKey) })),
    operations,
  };
}

export type TopView = ReturnType<typeof viewOf>;
