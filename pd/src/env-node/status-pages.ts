/** The status pages of `rhea-pd`: /livez, /readyz, /metrics, /debug/cluster. */
import type { StatusPage } from "@rhea/common/env-node";
import { storeHealth } from "../cluster/index.js";
import type { Coordinator, Pd, Readiness } from "../service/index.js";
import { heartbeatMetrics } from "./heartbeat-metrics.js";
import { countStates, counter, gauge, withLabelled } from "./metrics-text.js";

/** Makes the routes of the status server. `member` gives undefined until the process serves: alive, not ready. */
export function statusPages(
  member: () => Pd | undefined,
  refusals: ReadonlyMap<string, number>,
): Record<string, () => StatusPage> {
  return {
    "/livez": () => ({ status: 200, body: "ok\n" }),
    "/readyz": () => {
      const readiness = readinessOf(member());
      return readiness.isReady ? { status: 200, body: "ok\n" } : { status: 503, body: `${readiness.reason}\n` };
    },
    "/metrics": () => ({
      status: 200,
      contentType: "text/plain; version=0.0.4; charset=utf-8",
      body: pdMetrics(member(), refusals).join(""),
    }),
    "/debug/cluster": () => ({
      status: member()?.leading === undefined ? 503 : 200,
      contentType: "application/json",
      body: `${JSON.stringify(describeCluster(member()?.leading), withoutKeys, 2)}\n`,
    }),
  };
}

/** Bounds of regions are keys of users. */
const withoutKeys = (name: string, value: unknown): unknown => (name.endsWith("Key") ? undefined : value);

function readinessOf(member: Pd | undefined): Readiness {
  return member?.readiness ?? { isReady: false, reason: "starting, or asking to join PD" };
}

const MAX_REGIONS_SHOWN = 1000;

function describeCluster(coordinator: Coordinator | undefined): unknown {
  if (coordinator === undefined) return { isLeader: false };
  const { cluster, operations } = coordinator;
  const nowMs = coordinator.nowMs();
  return {
    isLeader: true,
    clusterId: coordinator.clusterId,
    isBootstrapped: coordinator.isBootstrapped,
    ...(coordinator.loss.isOpen ? { recordsLost: coordinator.loss.describe() } : {}),
    settings: cluster.settings,
    stores: cluster.stores.all().map(({ faults, lastHeartbeatMs, uuid: _uuid, bootNonce: _bootNonce, ...store }) => ({
      ...store,
      silentMs: Math.round(nowMs - lastHeartbeatMs),
      faults: [...faults].map(([regionId, fault]) => ({ regionId, ...fault })),
      regions: cluster.regions.usage(store.storeId).regionIds.size,
      leaders: cluster.regions.usage(store.storeId).leaderRegionIds.size,
    })),
    regionCount: cluster.regions.size,
    regions: cluster.regions.scan("", "", MAX_REGIONS_SHOWN),
    running: [...operations.running()],
    finished: operations.finished().slice(0, 100),
  };
}

function pdMetrics(member: Pd | undefined, refusals: ReadonlyMap<string, number>): readonly string[] {
  const leading = member?.leading;
  const refused = [...refusals].map(([method, count]) => [{ method }, count] as const);
  return [
    gauge("rhea_pd_is_leader", "1 while this member leads.", leading !== undefined),
    gauge("rhea_pd_is_ready", "1 while this member leads or hears the leader as a voter.", readinessOf(member).isReady),
    ...(leading === undefined ? [] : sharedMetrics(leading, member?.guests ?? [])),
    counter("rhea_pd_refused_calls_total", "Calls refused as unauthorized.", refused),
  ];
}

/** A guest's series are those of the host, with the label `guest`. */
function sharedMetrics(host: Coordinator, guests: Pd["guests"]): readonly string[] {
  const members = host.members.list().map(({ state, healthy }) => (healthy === true ? (state ?? "") : "unreachable"));
  const served = guests.map(({ clusterId, coordinator }) => ({ labels: { guest: String(clusterId) }, coordinator }));
  const ofGuests = served.map(
    ({ labels, coordinator }) => [labels, coordinator ? leaderMetrics(coordinator) : []] as const,
  );
  const isServed = served.map(({ labels, coordinator }) => [labels, Number(coordinator !== undefined)] as const);
  return [
    gauge("rhea_pd_members", "PD's members by state; unreachable: no recent contact.", countStates(members)),
    gauge("rhea_pd_guest_served", "1 while a cluster that shares this PD is served.", isServed),
    ...withLabelled(leaderMetrics(host), ofGuests),
  ];
}

function leaderMetrics(coordinator: Coordinator): readonly string[] {
  const { cluster, counters, loss, operations, pipeline, writeBehind } = coordinator;
  const nowMs = coordinator.nowMs();
  const stores = cluster.stores
    .all()
    .map((store) => (store.lifecycle === "up" ? storeHealth(store, nowMs, cluster.settings) : store.lifecycle));
  const failures = pipeline.counters().map(({ name, failed }) => [{ handler: name }, failed] as const);
  const skipped = coordinator.plugins.failures().map(({ count, ...labels }) => [labels, count] as const);
  const totals = operations.totals().map(({ kind, state, count }) => [{ kind, state }, count] as const);
  return [
    gauge("rhea_pd_records_lost", "1 while PD has lost its records: run rheactl pd rebuild.", loss.isOpen),
    gauge("rhea_pd_feature_level", "Feature level in force.", coordinator.featureLevel()),
    gauge("rhea_pd_regions", "Regions known.", cluster.regions.size),
    gauge(
      "rhea_pd_regions_reported",
      "Regions that have reported since this member became leader.",
      cluster.regions.reportedCount,
    ),
    gauge("rhea_pd_stores", "Stores by state.", countStates(stores)),
    counter("rhea_pd_timestamps_total", "Timestamps given out.", coordinator.timestamps.counters.timestamps),
    counter("rhea_pd_timestamp_rounds_total", "Rounds that confirmed them.", coordinator.timestamps.counters.rounds),
    gauge("rhea_pd_sessions", "Open heartbeat streams.", coordinator.sessions.size),
    counter("rhea_pd_region_reports_total", "Region reports accepted.", counters.reports),
    counter("rhea_pd_region_reports_refused_total", "Region reports refused as stale or malformed.", counters.refused),
    counter("rhea_pd_heartbeat_handler_failures_total", "Exceptions by heartbeat handler.", failures),
    counter("rhea_pd_plugin_failures_total", "Times that a part of a plugin was skipped, and why.", skipped),
    gauge("rhea_pd_operations_running", "Running operations.", operations.runningCount),
    counter("rhea_pd_operations_total", "Finished operations by kind and state.", totals),
    gauge("rhea_pd_metadata_writes_pending", "Metadata changes that are not durable yet.", writeBehind.pending),
    ...heartbeatMetrics(cluster, nowMs),
  ];
}
