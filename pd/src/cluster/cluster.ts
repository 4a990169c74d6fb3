/** PD's in-memory model of a cluster. Heartbeats update it, and scheduling reads it. */
import { SplitGroupTable, type SplitGroupsView } from "./split-groups.js";
import { RegionLoadTable, type RegionLoadView } from "./region-load.js";
import { PinTable, type PinsView } from "./pins.js";
import { RegionMap, type RegionsView } from "./region-map.js";
import type { ClusterSettings } from "./settings.js";
import { StoreTable, type StoresView } from "./store-table.js";

/**
 * What checkers, schedulers and handlers read. They do not change it, except that the scatter scheduler sets a split
 * group's `isScattered`.
 */
export interface ClusterView {
  readonly regions: RegionsView;
  readonly stores: StoresView;
  readonly pins: PinsView;
  readonly regionLoad: RegionLoadView;
  readonly splitGroups: SplitGroupsView;
  readonly settings: ClusterSettings;
  /** The active feature level, which all stores and members support. */
  readonly featureLevel: number;
}

/** The model that the service changes. */
export interface Cluster extends ClusterView {
  readonly regions: RegionMap;
  readonly stores: StoreTable;
  readonly pins: PinTable;
  readonly regionLoad: RegionLoadTable;
  readonly splitGroups: SplitGroupTable;
  /** Replace the object instead of changing it: isolation.ts caches the parsed labels by its identity. */
  settings: ClusterSettings;
  featureLevel: number;
}

/** Makes an empty model. */
export function createCluster(settings: ClusterSettings, featureLevel: number): Cluster {
  return {
    regions: new RegionMap(),
    stores: new StoreTable(),
    pins: new PinTable(),
    regionLoad: new RegionLoadTable(),
    splitGroups: new SplitGroupTable(),
    settings,
    featureLevel,
  };
}
