/** The whole of what PD knows, in memory. */
import { FamilyTable, type FamiliesView } from "./families.js";
import { HeatTable, type HeatView } from "./heat.js";
import { PinTable, type PinsView } from "./pins.js";
import { RegionMap, type RegionsView } from "./region-map.js";
import type { ClusterSettings } from "./settings.js";
import { StoreTable, type StoresView } from "./store-table.js";

/** What checkers, schedulers and handlers read. They never change it. */
export interface ClusterView {
  readonly regions: RegionsView;
  readonly stores: StoresView;
  readonly pins: PinsView;
  readonly heat: HeatView;
  readonly families: FamiliesView;
  readonly settings: ClusterSettings;
  /** In force: all stores and members speak it. */
  readonly featureLevel: number;
}

/** The model that the service changes. */
export interface Cluster extends ClusterView {
  readonly regions: RegionMap;
  readonly stores: StoreTable;
  readonly pins: PinTable;
  readonly heat: HeatTable;
  readonly families: FamilyTable;
  settings: ClusterSettings;
  featureLevel: number;
}

/** Makes an empty model. */
export function createCluster(settings: ClusterSettings, featureLevel: number): Cluster {
  return {
    regions: new RegionMap(),
    stores: new StoreTable(),
    pins: new PinTable(),
    heat: new HeatTable(),
    families: new FamilyTable(),
    settings,
    featureLevel,
  };
}
