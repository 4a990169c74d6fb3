/** Store liveness, and its effect on the regions. */
import { storeStateName, type StoreInfo } from "@rhea/client";
import type { FailureImpact, StoreRow } from "../api.js";
import { storeRates } from "../cluster/rates.js";
import type { RegionSummary } from "../cluster/regions.js";

/**
 * A store is shown as failed after this long without a heartbeat. PD waits much longer, because its decision starts
 * repairs.
 */
const HEARTBEAT_TIMEOUT_MS = 6_000;

export function isLive({ connected, diskLost, lastHeartbeatMsAgo }: StoreInfo): boolean {
  return connected && !diskLost && lastHeartbeatMsAgo < HEARTBEAT_TIMEOUT_MS;
}

function problemsOf(info: StoreInfo): string[] {
  if (info.diskLost) return ["has lost its disk"];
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

export function storeRow(info: StoreInfo): StoreRow {
  const { storeId = 0, name = "", address = "", labels = {}, state = 0 } = info.store ?? {};
  const { keysRead, keysWritten } = storeRates(info);
  return {
    storeId,
    name,
    address,
    labels,
    state: isLive(info) || storeStateName(state) === "down" ? storeStateName(state) : "disconnected",
    isLive: isLive(info),
    problems: problemsOf(info),
    replicas: info.regionCount,
    leaders: info.leaderCount,
    usedBytes: info.stats?.usedSize ?? 0,
    freeBytes: info.stats?.available ?? 0,
    reads: keysRead,
    writes: keysWritten,
  };
}

function hasQuorumWithout({ replicas }: RegionSummary, isLost: (storeId: number) => boolean): boolean {
  const voters = replicas.filter(({ isVoter }) => isVoter);
  return voters.filter(({ isDown, storeId }) => !isDown && !isLost(storeId)).length > voters.length / 2;
}

/** Marks the replicas on failed stores as down. Stores are polled more often than regions. */
export function applyLiveness(
  regions: readonly RegionSummary[],
  stores: readonly StoreRow[],
): readonly RegionSummary[] {
  const failed = new Set(stores.filter((store) => !store.isLive).map(({ storeId }) => storeId));
  if (failed.size === 0) return regions;
  return regions.map((region) => {
    if (!region.replicas.some(({ storeId }) => failed.has(storeId))) return region;
    const withQuorum = region.health === "disk full" ? region.health : "under-replicated";
    return {
      ...region,
      replicas: region.replicas.map((replica) =>
        failed.has(replica.storeId) ? { ...replica, isDown: true } : replica,
      ),
      health: hasQuorumWithout(region, (storeId) => failed.has(storeId)) ? withQuorum : "no quorum",
    };
  });
}

/** Finds the most costly further failure for each location label that the stores have, and for a single store. */
export function failureImpacts(
  regions: readonly RegionSummary[],
  stores: readonly StoreRow[],
  locationLabels: readonly string[],
): FailureImpact[] {
  return [...locationLabels, "store"].flatMap((level) => {
    const domains = new Map<string, { worst: string; unavailableRegions: number; leaders: number }>();
    const domainOf = new Map<number, string>();
    for (const store of stores) {
      const name = level === "store" ? store.name : store.labels[level];
      if (name === undefined || !store.isLive) continue;
      domainOf.set(store.storeId, name);
      domains.set(name, {
        worst: name,
        unavailableRegions: 0,
        leaders: (domains.get(name)?.leaders ?? 0) + store.leaders,
      });
    }
    for (const region of regions) {
      for (const name of new Set(region.replicas.map(({ storeId }) => domainOf.get(storeId)))) {
        const domain = name === undefined ? undefined : domains.get(name);
        if (domain && !hasQuorumWithout(region, (storeId) => domainOf.get(storeId) === name))
          domain.unavailableRegions++;
      }
    }
    const [worst] = [...domains.values()].sort(
      (a, b) => b.unavailableRegions - a.unavailableRegions || b.leaders - a.leaders,
    );
    return worst === undefined ? [] : { level, domains: domains.size, ...worst };
  });
}
