/** What `top` shows, from what PD says. Pure. */
import { storeStateName, type Operation, type ScanRegionsResponse, type StoreInfo } from "@rhea/client";
import { healthText } from "../commands/cluster.js";
import { keyText } from "../output.js";

/** A region with traffic is reported about every 5 s, an idle one seldom: the counts of an older report are not the present. */
const FRESH_MS = 8_000;

/** PD's answers to one look. */
export interface Look extends Pick<ScanRegionsResponse, "routes" | "health"> {
  readonly stores: readonly StoreInfo[];
  readonly operations: readonly Operation[];
}

const COUNTS = ["keysWritten", "keysRead", "bytesWritten", "bytesRead"] as const;
export type Rates = Readonly<Record<(typeof COUNTS)[number], number>>;

function ratesBy(rate: (name: keyof Rates) => number): Rates {
  return Object.fromEntries(COUNTS.map((name) => [name, Math.round(rate(name) * 10) / 10])) as Rates;
}

function ratesOf(counts: Rates | null | undefined, intervalMs: number, ageMs: number): Rates {
  return ratesBy((name) => (intervalMs > 0 && ageMs <= FRESH_MS ? ((counts?.[name] ?? 0) * 1_000) / intervalMs : 0));
}

function storeView({ store, stats, ...info }: StoreInfo) {
  const intervalMs = stats === null || !info.connected ? 0 : stats.intervalEnd - stats.intervalStart;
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
    perSecond: ratesOf(stats, intervalMs, info.lastHeartbeatMsAgo),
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
      perSecond: ratesOf(state?.traffic, state?.traffic?.intervalMs ?? 0, state?.reportedMsAgo ?? 0),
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
