/** The running cluster of a store world, as faults see it. */
import type { Admin } from "@rhea/client";
import type { Clients } from "./clients.js";
import type { Focus } from "./focus.js";
import type { SimPd } from "./sim-pd.js";
import type { SimStore } from "./sim-store.js";
import type { Stage } from "./stage.js";
import type { Copies } from "./world-checks.js";

export interface Site extends Stage {
  readonly focus: Focus | undefined;
  /** What PD is to keep; default three voters. */
  readonly copies?: Copies;
  readonly members: readonly SimPd[];
  /** Those of now: a store that has ended for good gives its place to a new one. */
  readonly stores: () => readonly SimStore[];
  readonly admin: Admin;
  readonly clients: Clients;
}

/** Does one harm, if the cluster can bear it now, and plans its end. */
export type Fault = (site: Site) => void;

/** Returns a region that is led, and by whom; undefined if there is none. */
export function drawLeader({ stores, pickAny }: Site): { store: SimStore; regionId: number } | undefined {
  const led = stores().flatMap((store) =>
    (store.engine?.regions() ?? []).filter(({ isLeader }) => isLeader).map(({ regionId }) => ({ store, regionId })),
  );
  return pickAny(led);
}

/** At most one store is down at a time by harm, but for restarts of the whole site. */
export function mayTakeDown({ stores }: Site): boolean {
  return stores().every((store) => store.isUp);
}

/** All stores forget the region time that they have measured since their last entries. */
export function restartAll(site: Site): void {
  if (!mayTakeDown(site)) return;
  for (const store of site.stores()) {
    store.kill();
    store.startLater(10, 50);
  }
  site.count("siteRestart");
}
