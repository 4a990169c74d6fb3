/** The stores as the page shows them, and what the loss of some would cost. */
import { storeStateName, type StoreInfo } from "@rhea/client";
import { isLive } from "@rhea/proto";
import type { FailureImpact, StoreRow } from "../api.js";
import { storeRates } from "../cluster/rates.js";
import type { RegionSummary } from "../cluster/regions.js";
import { hasQuorumWithout } from "../cluster/stores.js";

function problemsOf(info: StoreInfo): string[] {
  if (info.diskLost) return ["has lost its disk"];
  if (info.staleDisk === true) return ["has a stale or damaged disk"];
  if (!isLive(info)) return ["is not sending heartbeats"];
  if (info.stats === null) return [];
  const { isBusy, busyReasons, faults, disputes } = info.stats;
  return [
    ...(isBusy ? [`is busy: ${busyReasons.join(", ").replaceAll("_", " ") || "no reason given"}`] : []),
    ...(info.slowCause === "" ? [] : [`is slow: ${info.slowCause.replace("_", " ")}`]),
    ...faults.slice(0, 3).map(({ regionId, message }) => `has a failed replica of region ${regionId}: ${message}`),
    ...disputes.slice(0, 3).map(({ regionId }) => `reports divergent replicas of region ${regionId}`),
  ];
}

export function storeRow(info: StoreInfo, awaitsStores = false): StoreRow {
  const { stats } = info;
  const isAwaited = awaitsStores && (stats === null || !isLive(info));

  const { storeId = 0, name = "", address = "", labels = {}, state = 0 } = info.store ?? {};
  const { keysRead, keysWritten } = storeRates(info);
  return {
    storeId,
    name,
    address,
    labels,
    state: isAwaited
      ? "unknown"
      : isLive(info) || storeStateName(state) === "down"
        ? storeStateName(state)
        : "disconnected",
    isLive: isLive(info),
    hasLostData: info.diskLost || info.staleDisk === true,
    uptimeMs: stats && isLive(info) ? stats.intervalEnd - stats.startTime + info.lastHeartbeatMsAgo : undefined,
    problems: isAwaited ? [] : problemsOf(info),
    replicas: info.regionCount,
    leaders: info.leaderCount,
    usedBytes: stats?.usedSize ?? 0,
    freeBytes: stats?.available ?? 0,
    reads: keysRead,
    writes: keysWritten,
  };
}

/** Finds the most costly further failure for each location label that the stores have, and for a single store. */
export function failureImpacts(
  regions: readonly RegionSummary[],
  stores: readonly StoreRow[],
  locationLabels: readonly string[],
): FailureImpact[] {
  // A replica that is catching up cannot take part in a write yet.
  const caughtUp = regions.map((region) =>
    region.health === "healthy"
      ? region
      : { ...region, replicas: region.replicas.map((each) => ({ ...each, isDown: each.isDown || each.isPending })) },
  );
  return [...locationLabels, "store"].flatMap((level) => {
    const domains = new Map<string, { worst: string; unavailableRegions: number }>();
    const domainOf = new Map<number, string>();
    for (const store of stores) {
      const name = level === "store" ? store.name : store.labels[level];
      if (name === undefined || !store.isLive) continue;
      domainOf.set(store.storeId, name);
      domains.set(name, { worst: name, unavailableRegions: 0 });
    }
    for (const region of caughtUp) {
      for (const name of new Set(region.replicas.map(({ storeId }) => domainOf.get(storeId)))) {
        const domain = name === undefined ? undefined : domains.get(name);
        if (domain && !hasQuorumWithout(region, (storeId) => domainOf.get(storeId) === name))
          domain.unavailableRegions++;
      }
    }
    const [worst] = [...domains.values()].sort((a, b) => b.unavailableRegions - a.unavailableRegions);
    return worst === undefined ? [] : { level, ...worst };
  });
}
