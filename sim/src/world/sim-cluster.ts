/** The running cluster of a store simulation, as faults see it. */
import type { Admin } from "@rhea/client";
import type { Clients } from "./clients.js";
import type { Focus } from "./focus.js";
import type { SimPd } from "./sim-pd.js";
import type { SimStore } from "./sim-store.js";
import type { SimContext } from "./context.js";
import type { ReplicaCounts } from "./invariants.js";

export interface SimCluster extends SimContext {
  readonly focus: Focus | undefined;
  /** What PD is to keep; default three voters. */
  readonly copies?: ReplicaCounts;
  readonly members: readonly SimPd[];
  /** The current stores: a store that has ended permanently is replaced by a new one. */
  readonly stores: () => readonly SimStore[];
  readonly admin: Admin;
  readonly clients: Clients;
}

/** Injects one fault, unless its precondition fails, and schedules its end if it needs one. */
export type Fault = (cluster: SimCluster) => void;

/** Returns a region that is led, and by whom; undefined if there is none. */
export function randomLeader({ stores, pickAny }: SimCluster): { store: SimStore; regionId: number } | undefined {
  const led = stores().flatMap((store) =>
    (store.engine?.regions() ?? []).filter(({ isLeader }) => isLeader).map(({ regionId }) => ({ store, regionId })),
  );
  return pickAny(led);
}

/** Limits single-store faults to one store at a time. Full restarts and disk rollbacks take down several. */
export function mayTakeDown({ stores }: SimCluster): boolean {
  return stores().every((store) => store.isUp);
}

/**
 * Kills and restarts all stores at once. Region time, the clock of TTLs and leases, then loses what has elapsed since
 * each region's last log entry.
 */
export function restartAll(cluster: SimCluster): void {
  if (!mayTakeDown(cluster)) return;
  for (const store of cluster.stores()) {
    store.kill();
    store.startLater(10, 50);
  }
  cluster.count("siteRestart");
}

/** All stores lose power at once, and with it a part of their unsynced writes. */
export function powerFailure(cluster: SimCluster): void {
  if (!mayTakeDown(cluster)) return;
  for (const store of cluster.stores()) {
    store.crash();
    store.startLater(10, 300);
  }
  cluster.count("powerFailure");
}
