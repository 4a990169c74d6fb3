/**
 * The statistics that stores and regions report in their heartbeats, as metrics of PD's leader. A series for each
 * store, none for a region. The chart's alerts query some by name.
 */
import type { StoreStats } from "@rhea/proto";
import { isLiveStore, reportedSlowCause, type ClusterView, type RegionView, type StoreView } from "../cluster/index.js";
import { gauge, type Metric } from "./metric-definition.js";

type StoreGauge = readonly [name: string, help: string, read: (stats: StoreStats) => number];

function perSecond(name: "keysWritten" | "keysRead" | "bytesWritten" | "bytesRead"): StoreGauge[2] {
  return (stats) => {
    const intervalMs = stats.intervalEnd - stats.intervalStart;
    return intervalMs > 0 ? (1_000 * stats[name]) / intervalMs : 0;
  };
}

const STORE_GAUGES: readonly StoreGauge[] = [
  ["capacity_bytes", "Size of its data volume.", (stats) => stats.capacity],
  ["available_bytes", "Bytes free on its data volume.", (stats) => stats.available],
  ["used_bytes", "Bytes of its files.", (stats) => stats.usedSize],
  ["regions", "Its replicas.", (stats) => stats.regionCount],
  ["leaders", "Regions that it leads.", (stats) => stats.leaderRegionCount],
  ["snapshots_sending", "Snapshots that it sends.", (stats) => stats.sendingSnapCount],
  ["snapshots_receiving", "Snapshots that it receives.", (stats) => stats.receivingSnapCount],
  ["snapshots_applying", "Snapshots that it loads.", (stats) => stats.applyingSnapCount],
  ["start_time_seconds", "When it started, in Unix time.", (stats) => stats.startTime / 1_000],
  ["busy", "1 while it is busy, and gets no replicas or leaders.", (stats) => Number(stats.isBusy)],
  ["written_keys_per_second", "Keys written in its last interval.", perSecond("keysWritten")],
  ["read_keys_per_second", "Keys read in its last interval.", perSecond("keysRead")],
  ["written_bytes_per_second", "Bytes written in its last interval.", perSecond("bytesWritten")],
  ["read_bytes_per_second", "Bytes read in its last interval.", perSecond("bytesRead")],
];

/** Store names are limited to printable ASCII. */
const labelsOf = ({ storeId, name }: StoreView) => [String(storeId), name.replace(/[^ -~]/g, "?")];
const STORE_LABELS = ["store_id", "store"];
const SLOW_CAUSES = ["disk", "disk_stalled", "cpu", "network"];

/** A disconnected store exports only its heartbeat age and slow mark, because its last statistics are stale. */
export function heartbeatsOf(view: ClusterView, nowMs: number) {
  const stores = view.stores.all().filter(({ lifecycle }) => lifecycle !== "tombstone");
  const live = stores.flatMap((store) =>
    store.stats !== undefined && isLiveStore(store, nowMs, view.settings)
      ? [{ labels: labelsOf(store), stats: store.stats }]
      : [],
  );
  const regions = view.regions.scan("", "", view.regions.size);
  const sum = (valueOf: (region: RegionView) => number) =>
    regions.reduce((total, region) => total + valueOf(region), 0);
  return { stores, live, sum, nowMs };
}

type Heartbeats = ReturnType<typeof heartbeatsOf>;

export const HEARTBEAT_METRICS: readonly Metric<Heartbeats>[] = [
  gauge(
    "rhea_pd_store_silent_seconds",
    "Time since a store's last heartbeat.",
    ({ stores, nowMs }) => stores.map((store) => [labelsOf(store), Math.max(0, nowMs - store.lastHeartbeatMs) / 1_000]),
    STORE_LABELS,
  ),
  gauge(
    "rhea_pd_store_slow",
    "1 while a store is slow, by cause: disk, disk_stalled, cpu or network.",
    ({ stores, nowMs }) =>
      stores.flatMap((store) =>
        SLOW_CAUSES.map((cause) => [[...labelsOf(store), cause], Number(reportedSlowCause(store, nowMs) === cause)]),
      ),
    [...STORE_LABELS, "cause"],
  ),
  ...STORE_GAUGES.map(([name, help, read]) =>
    gauge<Heartbeats>(
      `rhea_pd_store_${name}`,
      `By a store's last heartbeat: ${help}`,
      ({ live }) => live.map(({ labels, stats }) => [labels, read(stats)]),
      STORE_LABELS,
    ),
  ),
  gauge("rhea_pd_down_peers", "Replicas that do not answer their leaders.", ({ sum }) =>
    sum((region) => region.downPeerIds.length),
  ),
  gauge("rhea_pd_pending_peers", "Replicas that lag far behind.", ({ sum }) =>
    sum((region) => region.pendingPeerIds.length),
  ),
  gauge("rhea_pd_data_bytes", "Approximate size of all regions, one replica each.", ({ sum }) =>
    sum((region) => region.approximateSize),
  ),
  gauge("rhea_pd_data_keys", "Approximate keys of all regions.", ({ sum }) => sum((region) => region.approximateKeys)),
];
