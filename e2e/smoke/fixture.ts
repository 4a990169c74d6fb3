import type { Admin } from "@rhea/client";
import type { LocalStatus, ProcessRow } from "@rhea/operator/env-node";
import { resource, storesOf } from "../harness/local-cluster.js";

/** What the cluster file of the smoke test can say. */
interface Wanted {
  readonly stores: number;
  /** Default: the cluster's. */
  readonly operationLimit?: number;
  /** `spec.regions`. Default: the cluster's. */
  readonly regions?: object;
}

export function smokeManifest({ stores, operationLimit, regions }: Wanted): object {
  const config = operationLimit === undefined ? undefined : { schedule: { operationLimit } };
  return resource("RheaCluster", "smoke", { stores: { replicas: stores }, config, regions });
}

/** The store that leads most regions. */
export function busiestStore(status: LocalStatus): ProcessRow {
  const [busiest] = [...storesOf(status)].sort((a, b) => (b.leaders ?? 0) - (a.leaders ?? 0));
  if (busiest === undefined) throw new Error("there is no store");
  return busiest;
}

/** Waits until every region has this many healthy peers, none more, and returns the number of regions. */
export async function untilHealthy(admin: Admin, peers: number, timeoutMs: number): Promise<number> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const { count, unwell } = await unwellRegions(admin, peers);
    if (unwell.length === 0) return count;
    if (performance.now() > deadline) throw new Error(unwell.join("; "));
    await new Promise((resolve) => setTimeout(resolve, 100)); // a move for balance has a fourth peer for a moment
  }
}

async function unwellRegions(admin: Admin, peers: number): Promise<{ count: number; unwell: readonly string[] }> {
  const { routes, health } = await admin.regions({ withHealth: true });
  const unwell = routes.flatMap(({ region }) => {
    const own = health.find(({ regionId }) => regionId === region?.regionId);
    const healthy = (region?.peers.length ?? 0) - (own?.downPeerIds.length ?? 0) - (own?.pendingPeerIds.length ?? 0);
    if (healthy === peers && own?.fullyReplicated === true) return [];
    return [`region ${region?.regionId ?? 0} has ${healthy} healthy peers, wanted ${peers}`];
  });
  return { count: routes.length, unwell };
}
