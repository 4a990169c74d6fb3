/** The metrics that name tenants. Stores and PD serve them, and so does the operator for its clusters with TLS. */
import type { TenantLoad, UserUsage } from "../gen/rhea.js";
import { quotaUsedRatio } from "./users.js";

export interface TenantMetric<Row> {
  readonly name: string;
  readonly type: "gauge" | "counter";
  readonly help: string;
  /** Undefined: the row has no such series. */
  readonly read: (row: Row) => number | undefined;
}

/** With the labels `kind` and `tenant`. */
export const TENANT_METRICS: readonly TenantMetric<TenantLoad>[] = [
  {
    name: "rhea_store_tenant_weight",
    type: "gauge",
    help: "Weight of a declared user, or of a keyspace with a replica here",
    read: ({ weight }) => weight,
  },
  {
    name: "rhea_store_tenant_busy_seconds_total",
    type: "counter",
    help: "Time of the store's thread that a tenant has used, partly estimated",
    read: ({ busyMs }) => busyMs / 1_000,
  },
  {
    name: "rhea_store_tenant_queue_delay_seconds",
    type: "gauge",
    help: "How long a tenant's oldest queued work has waited",
    read: ({ queueDelayMs }) => queueDelayMs / 1_000,
  },
  {
    name: "rhea_store_tenant_rejected_total",
    type: "counter",
    help: "A tenant's calls rejected by the load shedder",
    read: ({ rejected }) => rejected,
  },
  {
    name: "rhea_store_tenant_memory_bytes",
    type: "gauge",
    help: "Estimated memory of a tenant's requests, responses and watchers",
    read: ({ memoryBytes }) => memoryBytes,
  },
];

/** With the label `user`. */
export const USER_METRICS: readonly TenantMetric<UserUsage>[] = [
  { name: "rhea_pd_user_keys", type: "gauge", help: "Keys under a user's write grants.", read: ({ keys }) => keys },
  {
    name: "rhea_pd_user_bytes",
    type: "gauge",
    help: "Bytes of those keys and their values.",
    read: ({ bytes }) => bytes,
  },
  {
    name: "rhea_pd_user_quota_bytes",
    type: "gauge",
    help: "A user's own quota, if it has one.",
    read: ({ quotaBytes }) => quotaBytes || undefined,
  },
  {
    name: "rhea_pd_user_quota_used_ratio",
    type: "gauge",
    help: "How full its own or its shared quota is. Above 1, its puts are refused.",
    read: quotaUsedRatio,
  },
];
