/** The Prometheus metrics of `rhea-pd`. The chart's alerts and dashboard query them by name. */
import { CERTIFICATE_EXPIRY, type AuditCounts } from "@rhea/common";
import { USER_METRICS, type UserUsage } from "@rhea/proto";
import { certificateExpiries } from "@rhea/rpc";
import { Registry } from "prom-client";
import { storeHealth } from "../cluster/index.js";
import type { Coordinator, Pd } from "../service/index.js";
import { HEARTBEAT_METRICS, heartbeatsOf } from "./heartbeat-metrics.js";
import { countStates, counter, collectMetrics, gauge, type Metric } from "./metric-definition.js";

/** What only the process knows. */
export interface ProcessStats {
  /** Calls refused as unauthorized, by method. */
  readonly refusals: ReadonlyMap<string, number>;
  /** Undefined while auditing is off. */
  readonly audit: AuditCounts | undefined;
}

/** Served by every member. */
export const MEMBER_METRICS: readonly Metric<ProcessStats & { member: Pd | undefined }>[] = [
  gauge("rhea_pd_is_leader", "1 while this member leads.", ({ member }) => member?.leading !== undefined),
  gauge(
    "rhea_pd_is_ready",
    "1 while this member leads or is a voter in contact with the leader.",
    ({ member }) => member?.readiness.isReady === true,
  ),
  counter(
    "rhea_pd_refused_calls_total",
    "Calls refused as unauthorized.",
    ({ refusals }) => [...refusals].map(([method, count]) => [[method], count]),
    ["method"],
  ),
  gauge(`rhea_pd_${CERTIFICATE_EXPIRY.name}`, CERTIFICATE_EXPIRY.help, certificateExpiries, CERTIFICATE_EXPIRY.labels),
  counter("rhea_pd_audit_lines_total", "Lines written to the audit log.", ({ audit }) => audit?.written ?? 0),
  counter(
    "rhea_pd_audit_dropped_lines_total",
    "Audit lines lost to a slow or broken destination.",
    ({ audit }) => audit?.dropped ?? 0,
  ),
];

/** Served by the leader. */
export const LEADER_METRICS: readonly Metric<{ host: Coordinator; guests: Pd["guests"] }>[] = [
  gauge(
    "rhea_pd_members",
    "PD's members by state; unreachable: no recent contact.",
    ({ host }) =>
      countStates(host.members.list().map(({ state, healthy }) => (healthy === true ? (state ?? "") : "unreachable"))),
    ["state"],
  ),
  gauge(
    "rhea_pd_guest_served",
    "1 while a cluster that shares this PD is served.",
    ({ guests }) =>
      guests.map(({ clusterId, coordinator }) => [[String(clusterId)], Number(coordinator !== undefined)]),
    ["guest"],
  ),
];

/** Served by the leader, for its own cluster and for each guest. */
export const CLUSTER_METRICS: readonly Metric<Coordinator>[] = [
  gauge("rhea_pd_records_lost", "1 while PD has lost its records: run rheactl pd rebuild.", ({ loss }) => loss.isLost),
  gauge("rhea_pd_feature_level", "Feature level in force.", (coordinator) => coordinator.featureLevel()),
  gauge("rhea_pd_regions", "Regions known.", ({ cluster }) => cluster.regions.size),
  gauge(
    "rhea_pd_regions_reported",
    "Regions that have reported since this member became leader.",
    ({ cluster }) => cluster.regions.reportedCount,
  ),
  gauge("rhea_pd_stores", "Stores by state.", (coordinator) => countStates(storeStates(coordinator)), ["state"]),
  counter("rhea_pd_timestamps_total", "Timestamps given out.", ({ timestamps }) => timestamps.counters.timestamps),
  counter(
    "rhea_pd_timestamp_rounds_total",
    "Rounds that confirmed timestamps.",
    ({ timestamps }) => timestamps.counters.rounds,
  ),
  gauge("rhea_pd_sessions", "Open heartbeat streams.", ({ sessions }) => sessions.size),
  counter("rhea_pd_region_reports_total", "Region reports received.", ({ heartbeats }) => heartbeats.counters.reports),
  counter(
    "rhea_pd_region_reports_refused_total",
    "Region reports refused as stale or malformed.",
    ({ heartbeats }) => heartbeats.counters.refused,
  ),
  counter(
    "rhea_pd_heartbeat_handler_failures_total",
    "Exceptions by heartbeat handler.",
    ({ heartbeats }) => heartbeats.pipeline.counters().map(({ name, failed }) => [[name], failed]),
    ["handler"],
  ),
  counter(
    "rhea_pd_plugin_failures_total",
    "Times that a part of a plugin was skipped, and why.",
    ({ plugins }) => plugins.failures().map(({ part, failure, count }) => [[part, failure], count]),
    ["part", "failure"],
  ),
  gauge("rhea_pd_operations_running", "Running operations.", ({ operations }) => operations.runningCount),
  counter(
    "rhea_pd_operations_total",
    "Finished operations by kind and state.",
    ({ operations }) => operations.totals().map(({ kind, state, count }) => [[kind, state], count]),
    ["kind", "state"],
  ),
  gauge(
    "rhea_pd_metadata_writes_pending",
    "Metadata changes that are not durable yet.",
    ({ writeBehind }) => writeBehind.pending,
  ),
];

/** Served like {@link CLUSTER_METRICS}, to a reader that may learn tenants' names. */
export const USAGE_METRICS = USER_METRICS.map(({ read, ...metric }): Metric<Coordinator> => {
  const samples = (usage: UserUsage): [string[], number][] => {
    const value = read(usage);
    return value === undefined ? [] : [[[usage.name], value]];
  };
  return { ...metric, labels: ["user"], read: ({ usage }) => usage.usage().flatMap(samples) };
});

function storeStates(coordinator: Coordinator): string[] {
  const { stores, settings } = coordinator.cluster;
  const nowMs = coordinator.nowMs();
  return stores
    .all()
    .map((store) => (store.lifecycle === "up" ? storeHealth(store, nowMs, settings) : store.lifecycle));
}

/** The body of /metrics. `member` is undefined until the process serves. */
export function pdMetrics(member: Pd | undefined, stats: ProcessStats, namesTenants: boolean): Promise<string> {
  // A new registry for each scrape, so that the series of a former leader or a removed store disappear.
  const registry = new Registry();
  collectMetrics(registry, MEMBER_METRICS, { member, ...stats });
  if (member?.leading === undefined) return registry.metrics();
  const { leading: host, guests } = member;
  const served = guests.flatMap(({ clusterId, coordinator }) =>
    coordinator ? [[clusterId, coordinator] as const] : [],
  );
  const heartbeats = (coordinator: Coordinator) => heartbeatsOf(coordinator.cluster, coordinator.nowMs());
  const guestHeartbeats = served.map(([clusterId, coordinator]) => [clusterId, heartbeats(coordinator)] as const);
  collectMetrics(registry, LEADER_METRICS, { host, guests });
  collectMetrics(registry, CLUSTER_METRICS, host, served);
  if (namesTenants) collectMetrics(registry, USAGE_METRICS, host, served);
  collectMetrics(registry, HEARTBEAT_METRICS, heartbeats(host), guestHeartbeats);
  return registry.metrics();
}
