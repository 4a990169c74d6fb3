/** The running cluster of a store simulation, as faults see it. */
import type { Admin } from "@rhea/client";
import type { Clients } from "./clients.js";
import type { Focus } from "./focus.js";
import type { SimPd } from "./sim-pd.js";
import type { SimStore } from "./sim-store.js";
import type { SimContext } from "./context.js";
import type { Copies } from "./world-checks.js";

export interface SimCluster extends SimContext {
  readonly focus: Focus | undefined;
  /** What PD is to keep; default three voters. */
  readonly copies?: Copies;
  readonly members: readonly SimPd[];
  /** Those of now: a store that has ended permanently gives its place to a new one. */
  readonly stores: () => readonly SimStore[];
  readonly admin: Admin;
  readonly clients: Clients;
}

/** Injects one fault, if the cluster can tolerate it now, and schedules its end. */
export type Fault = (site: SimCluster) => void;

/** Returns a region that is led, and by whom; undefined if there is none. */
export function drawLeader({ stores, pickAny }: SimCluster): { store: SimStore; regionId: number } | undefined {
  const led = stores().flatMap((store) =>
    (store.engine?.regions() ?? []).filter(({ isLeader }) => isLeader).map(({ regionId }) => ({ store, regionId })),
  );
  return pickAny(led);
}

/** Faults take down at most one store at a time, except for restarts of the whole cluster. */
export function mayTakeDown({ stores }: SimCluster): boolean {
  return stores().every((store) => store.isUp);
}

/** All stores forget the region time that they have measured since their last entries. */
export function restartAll(site: SimCluster): void {
  if (!mayTakeDown(site)) return;
  for (const store of site.stores()) {
    store.kill();
    store.startLater(10, 50);
  }
  site.count("siteRestart");
}
