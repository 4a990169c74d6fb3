/** The settings of a cluster that PD starts with and that SetClusterConfig changes later. */
import type { ClusterConfig } from "../gen/rhea.js";

/**
 * One row per field of `ClusterConfig`; a field without a row does not compile. PD's flags, defaults and range checks and the keys of
 * `rheactl cluster --set` are derived from it. `key` is the name in `rhea-pd`'s configuration.
 */
export const CLUSTER_SETTINGS = {
  replicas: { key: "replicas", type: "integer", default: 3, min: 1, max: 7, doc: "voters per region: 1, 3, 5 or 7" },
  repair: {
    key: "repair",
    type: "string",
    default: "pd",
    values: ["pd", "operator"],
    doc: "who replaces peers on down stores: PD, or an operator through AddOperation",
  },
  regionMaxBytes: {
    key: "region.maxBytes",
    type: "integer",
    default: 96 * 1024 * 1024,
    min: 4096,
    doc: "a larger region is split; bytes",
  },
  regionMaxKeys: {
    key: "region.maxKeys",
    type: "integer",
    default: 960_000,
    min: 2,
    doc: "a region with more keys is split",
  },
  maxDownTimeMs: {
    key: "schedule.maxDownTimeMs",
    type: "integer",
    default: 1_800_000,
    min: 1000,
    doc: "silence after which a store's peers count as lost; ms, below 6000 is taken as 6000",
  },
  disconnectedAfterMs: {
    key: "schedule.disconnectedAfterMs",
    type: "integer",
    default: 20_000,
    min: 1000,
    doc: "silence after which a store gets nothing new; ms, below 6000 is taken as 6000",
  },
  operationLimit: {
    key: "schedule.operationLimit",
    type: "integer",
    default: 8,
    min: 1,
    doc: "concurrent operations of one kind that PD makes itself",
  },
  schedulingPaused: {
    key: "schedule.isPaused",
    type: "boolean",
    default: false,
    doc: "true: PD proposes nothing; requested operations still run",
  },
  leaderBalanceLimit: {
    key: "schedule.leaderBalanceLimit",
    type: "integer",
    default: 4,
    doc: "concurrent balance-leader operations; 0 = off",
  },
  regionBalanceLimit: {
    key: "schedule.regionBalanceLimit",
    type: "integer",
    default: 4,
    doc: "concurrent balance-region operations; 0 = off",
  },
} as const satisfies Record<Exclude<keyof ClusterConfig, "logLevel" | "users">, object>;

export type ClusterSettingName = keyof typeof CLUSTER_SETTINGS;
