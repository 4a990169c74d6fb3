/** What `stores --stats` and `regions --stats` show of the heartbeats. Pure. */
import { bytesText, durationText } from "@rhea/common";
import type { RegionHealth, RegionRoute, StoreInfo, StoreStats } from "@rhea/client";
import { followerRates, regionRates, storeRates, type Rates } from "@rhea/dashboard/cluster";

const RATE_HEADERS = ["WRITES/S", "WRITTEN/S", "READS/S", "READ/S"];

function rateCells({ keysWritten, bytesWritten, keysRead, bytesRead }: Rates): (string | number)[] {
  const bytes = (rate: number): string => bytesText(Math.round(rate));
  return [Math.round(keysWritten), bytes(bytesWritten), Math.round(keysRead), bytes(bytesRead)];
}

/** Headers of {@link storeStatsRow}. */
export const STORE_STATS_HEADERS = [
  ...["ID", "NAME", "UP", "CAPACITY", "USED", "FREE", "REGIONS", "LEADERS", ...RATE_HEADERS],
  ...["SNAPS OUT", "IN", "APPLIED", "HEARD", "BUSY"],
];

/** A store's last heartbeat as a table row. Snapshots are shown as `finished+running`. */
export function storeStatsRow(info: StoreInfo): (string | number)[] {
  const { store, stats } = info;
  const identity = [store?.storeId ?? 0, store?.name ?? ""];
  if (stats === null) return [...identity, ...STORE_STATS_HEADERS.slice(identity.length).map(() => "-")];
  const snapshots = (done: number, now: number): string => (now === 0 ? String(done) : `${done}+${now}`);
  return [
    ...identity,
    durationText(Math.max(0, stats.intervalEnd - stats.startTime)),
    ...[stats.capacity, stats.usedSize, stats.available].map(bytesText),
    stats.regionCount,
    stats.leaderRegionCount,
    ...rateCells(storeRates(info)),
    snapshots(stats.snapshotsSent, stats.sendingSnapCount),
    snapshots(stats.snapshotsReceived, stats.receivingSnapCount),
    snapshots(stats.snapshotsApplied, stats.applyingSnapCount),
    durationText(info.lastHeartbeatMsAgo),
    busyText(stats),
  ];
}

function busyText({ isBusy, busyReasons }: StoreStats): string {
  return isBusy ? busyReasons.join(", ").replaceAll("_", " ") : "no";
}

/** The fields that `--stats` adds to a store's JSON. */
export function storeStatsJson(info: StoreInfo): object {
  return { stats: info.stats, perSecond: storeRates(info) };
}

/** Headers of {@link regionStatsRow}. */
export const REGION_STATS_HEADERS = [
  "ID",
  "LEADER",
  "SIZE",
  "KEYS",
  ...RATE_HEADERS,
  "ON FOLLOWERS",
  "DOWN",
  "PENDING",
  "HEARD",
];

/** A region's last report as a table row. Replicas are named by their stores. */
export function regionStatsRow({ region, leader }: RegionRoute, health: RegionHealth | undefined): (string | number)[] {
  const stores = (peerIds: readonly number[] = []): string =>
    region?.peers.flatMap(({ peerId, storeId }) => (peerIds.includes(peerId) ? [storeId] : [])).join(",") || "-";
  return [
    region?.regionId ?? 0,
    leader === null ? "-" : String(leader.storeId),
    bytesText(health?.approximateSize ?? 0),
    health?.approximateKeys ?? 0,
    ...rateCells(regionRates(health)),
    Math.round(followerRates(health).keysRead),
    stores(health?.downPeerIds),
    stores(health?.pendingPeerIds),
    leader === null || health === undefined ? "never" : durationText(health.reportedMsAgo),
  ];
}

/** The fields that `--stats` adds to a region's JSON. */
export function regionStatsJson(health: RegionHealth | undefined): object {
  const { keysRead, bytesRead } = followerRates(health);
  return { perSecond: regionRates(health), followersPerSecond: { keysRead, bytesRead } };
}
