/**
 * Rules for stores that a node drain keeps from their volumes. Their data is intact and the node may reopen, so they
 * are given up only once other stores can spread the regions as widely.
 */
import type { DesiredCluster } from "../api/resolve.js";
import { isRedundant, replacementHosts, type Topology } from "./failure-domains.js";
import { awaitsNode } from "./node-conflict.js";
import type { Host, Observed, PdStore, StoreRecord } from "./observed.js";

interface Store {
  readonly record: StoreRecord;
  readonly pd: PdStore | undefined;
  readonly health: { readonly kind: string; readonly isDiskLost?: boolean };
}

export function storeTopology({ regionReplicas, storePod }: DesiredCluster): Topology {
  return { voters: regionReplicas, keys: storePod.topologyKeys };
}

/**
 * Finds the evicted stores that would count as dead, but are still needed. Returns, by name, the hosts on which a new
 * store could take over from each.
 */
export function neededEvictedStores(
  stores: readonly Store[],
  { schedulableHosts }: Observed,
  desired: DesiredCluster,
): ReadonlyMap<string, readonly Host[]> {
  const needed = new Map<string, readonly Host[]>();
  if (schedulableHosts === undefined || desired.maxReplacements === 0 || desired.regionReplicas === 1) return needed;
  const staying = stores.filter(
    ({ pd, record }) => pd !== undefined && pd.state !== "draining" && pd.state !== "tombstone" && !record.wantsDrain,
  );
  const evicted = staying.filter(
    ({ record, health }) => health.kind === "dead" && health.isDiskLost !== true && awaitsNode(record),
  );
  let all = staying
    .filter((store) => store.health.kind !== "dead" || evicted.includes(store))
    .map(({ record }) => record);
  const topology = storeTopology(desired);
  // One at a time, so that two evicted stores of a node do not stand in for each other.
  for (const { record } of evicted) {
    if (isRedundant(record, all, topology)) all = all.filter((other) => other !== record);
    else needed.set(record.name, replacementHosts(record, all, schedulableHosts, topology));
  }
  return needed;
}
