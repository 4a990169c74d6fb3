/** New servers for a number of tenants: one Rhea cluster for all, or one etcd cluster each. */
import type { KeyspaceCluster } from "../../e2e/harness/keyspace-cluster.js";
import { limitCpu } from "../cloud/faults.js";
import { withKeyspaceCluster, type System } from "../etcd/subjects.js";
import type { LoaderOptions } from "./loader.js";

export type Servers = Pick<LoaderOptions, "tenants" | "pids">;

/** Kubernetes' period for CPU limits. */
const QUOTA_PERIOD_MS = 100;

/** Gives each store a quota of `cores` while `use` runs. `pids` is by member name. */
export async function withStoreQuota<T>(
  pids: ReadonlyMap<string, number>,
  cores: number | undefined,
  use: () => Promise<T>,
): Promise<T> {
  const lifts: (() => void)[] = [];
  try {
    for (const [name, pid] of pids)
      if (cores !== undefined && name.startsWith("store")) lifts.push(limitCpu(pid, cores, QUOTA_PERIOD_MS));
    return await use();
  } finally {
    for (const lift of lifts) lift();
  }
}

export function withKeyspaces<T>(
  count: number,
  storeCores: number | undefined,
  use: (servers: Servers, cluster: KeyspaceCluster) => Promise<T>,
): Promise<T> {
  return withKeyspaceCluster(async (cluster) => {
    const names = Array.from({ length: count }, (_, i) => `tenant-${i}`);
    for (const name of names) await cluster.create(name);
    const tenants = names.map((name) => `${cluster.readyEndpoints.join()}/${name}`);
    return withStoreQuota(cluster.pids, storeCores, () => use({ tenants, pids: [...cluster.pids.values()] }, cluster));
  });
}

export function withEtcdClusters<T>(etcd: System, count: number, use: (servers: Servers) => Promise<T>): Promise<T> {
  if (count === 0) return use({ tenants: [], pids: [] });
  return withEtcdClusters(etcd, count - 1, ({ tenants, pids }) =>
    etcd.use((next) => use({ tenants: [...tenants, next.endpoints.join()], pids: [...pids, ...next.pids.values()] })),
  );
}
