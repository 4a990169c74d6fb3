/** The settings of a cluster that PD starts with and that SetClusterConfig changes later. */
import type { ClusterConfig, ClusterConfigInit } from "../gen/rhea.js";

const MAX_UINT32 = 2 ** 32 - 1;

/**
 * One row per field of `ClusterConfig`, except `logLevel`, `users` and `revocations`; a field without a row does not
 * compile. PD's flags, defaults and range checks and the keys of `rheactl cluster --set` are derived from it. `key` is
 * the name in `rhea-pd`'s configuration.
 */
export const CLUSTER_SETTINGS = {
  replicas: { key: "replicas", type: "integer", default: 3, min: 1, max: 7, doc: "voters per region: 1, 3, 5 or 7" },
  learners: {
    key: "learners",
    type: "integer",
    default: 0,
    max: 7,
    doc: "learners per region: replicas that serve reads and do not vote",
  },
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
    doc: "split a region above this many bytes",
  },
  regionMaxKeys: {
    key: "region.maxKeys",
    type: "integer",
    default: 960_000,
    min: 2,
    doc: "split a region above this many keys",
  },
  loadSplitKeysPerSecond: {
    key: "region.loadSplitKeysPerSecond",
    type: "integer",
    default: 10_000,
    max: MAX_UINT32,
    doc: "split a region when one replica reads and writes more keys than this; 4 KiB count as one more key; 0 = off",
  },
  loadSplitAfterMs: {
    key: "region.loadSplitAfterMs",
    type: "integer",
    default: 30_000,
    min: 5_000,
    max: 3_600_000,
    doc: "ms that a region must stay hot before it is split by load",
  },
  loadSplitMaxRegions: {
    key: "region.loadSplitMaxRegions",
    type: "integer",
    default: 128,
    min: 1,
    max: MAX_UINT32,
    doc: "no split by load on a store that has this many small regions (under a quarter of the size limits)",
  },
  mergeMaxBytes: {
    key: "merge.maxBytes",
    type: "integer",
    default: 20 * 1024 * 1024,
    doc: "merge a quiet region of at most this many bytes into a neighbour",
  },
  mergeMaxKeys: {
    key: "merge.maxKeys",
    type: "integer",
    default: 200_000,
    doc: "merge a quiet region of at most this many keys into a neighbour",
  },
  mergeAfterMs: {
    key: "merge.afterMs",
    type: "integer",
    default: 1_800_000,
    min: 1000,
    doc: "ms without a split, load or a new PD leader before regions merge; twice that where someone asked for the split",
  },
  mergeLimit: {
    key: "merge.limit",
    type: "integer",
    default: 8,
    max: MAX_UINT32,
    doc: "concurrent merges that PD starts itself; 0 = off",
  },
  maxDownTimeMs: {
    key: "schedule.maxDownTimeMs",
    type: "integer",
    default: 1_800_000,
    min: 1000,
    doc: "ms without a heartbeat before a store's peers count as lost; raised to at least 6000",
  },
  disconnectedAfterMs: {
    key: "schedule.disconnectedAfterMs",
    type: "integer",
    default: 20_000,
    min: 1000,
    doc: "ms without a heartbeat before a store gets no new peers or leaders; raised to at least 6000",
  },
  operationLimit: {
    key: "schedule.operationLimit",
    type: "integer",
    default: 8,
    min: 1,
    max: MAX_UINT32,
    doc: "maximum concurrent operations of each kind that PD starts itself",
  },
  schedulingPaused: {
    key: "schedule.isPaused",
    type: "boolean",
    default: false,
    doc: "pause scheduling; requested operations still run",
  },
  leaderBalanceLimit: {
    key: "schedule.leaderBalanceLimit",
    type: "integer",
    default: 4,
    max: MAX_UINT32,
    doc: "concurrent balance-leader operations; 0 = off",
  },
  regionBalanceLimit: {
    key: "schedule.regionBalanceLimit",
    type: "integer",
    default: 4,
    max: MAX_UINT32,
    doc: "concurrent balance-region operations; 0 = off",
  },
  hotReadLimit: {
    key: "schedule.hotReadLimit",
    type: "integer",
    default: 4,
    max: MAX_UINT32,
    doc: "concurrent hot-read operations; 0 = off",
  },
  hotWriteLimit: {
    key: "schedule.hotWriteLimit",
    type: "integer",
    default: 4,
    max: MAX_UINT32,
    doc: "concurrent hot-write operations; 0 = off",
  },
  hotRegionLoad: {
    key: "schedule.hotRegionLoad",
    type: "integer",
    default: 200,
    min: 1,
    max: MAX_UINT32,
    doc: "keys read or written per second that make a region hot; 4 KiB count as one more key",
  },
  scatterLimit: {
    key: "schedule.scatterLimit",
    type: "integer",
    default: 4,
    max: MAX_UINT32,
    doc: "concurrent scatter-region operations, which spread the pieces of a split; 0 = off",
  },
  slowStoreEvictLimit: {
    key: "schedule.slowStoreEvictLimit",
    type: "integer",
    default: 128,
    max: MAX_UINT32,
    doc: "concurrent leader transfers off slow stores, regardless of operationLimit; 0 = slow stores are only reported",
  },
  locationLabels: {
    key: "schedule.locationLabels",
    type: "string",
    default: "zone,rack,host",
    doc: "store labels that tell failure domains, widest first, separated by commas",
  },
  isolationLevel: {
    key: "schedule.isolationLevel",
    type: "string",
    default: "",
    doc: "one of the location labels: no two voters of a region are placed in one such domain; empty = best effort",
  },
} as const satisfies Record<Exclude<keyof ClusterConfig, "logLevel" | "users" | "revocations">, object>;

export type ClusterSettingName = keyof typeof CLUSTER_SETTINGS;

/** The names in the setting `locationLabels`. */
export function labelNames(locationLabels: string): readonly string[] {
  return locationLabels === "" ? [] : locationLabels.split(",");
}

interface Range {
  readonly type: string;
  readonly min?: number;
  readonly max?: number;
}

/**
 * Returns the numeric settings that are out of range. Clients must check this too, because encoding wraps a number that
 * is negative or too large.
 */
export function numbersOutOfRange(config: ClusterConfigInit) {
  const rows = Object.entries(CLUSTER_SETTINGS) as [ClusterSettingName, Range][];
  return rows.flatMap(([name, { type, min = 0, max = Number.MAX_SAFE_INTEGER }]) => {
    const value = config[name] ?? min;
    const isAllowed = type !== "integer" || (Number.isInteger(value) && Number(value) >= min && Number(value) <= max);
    const message = `cluster config: ${name} is ${value}, allowed: a whole number from ${min} to ${max}`;
    return isAllowed ? [] : [{ name, message }];
  });
}

type Labels = Readonly<Record<string, string>>;

/** Whether two stores have the same value at the isolation level, and no wider label tells them apart. */
export function isSameDomain(one: Labels, other: Labels, locationLabels: readonly string[], level: string): boolean {
  for (const label of locationLabels) {
    if (label === level) break;
    if (one[label] !== undefined && other[label] !== undefined && one[label] !== other[label]) return false;
  }
  return one[level] !== undefined && one[level] === other[level];
}
