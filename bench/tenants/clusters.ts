/** New servers for a number of tenants: one Rhea cluster for all, or one etcd cluster each. */
import type { KeyspaceCluster } from "../../e2e/harness/keyspace-cluster.js";
import { withKeyspaceCluster, type System } from "../etcd/subjects.js";
import type { LoaderOptions } from "./loader.js";

export type Servers = Pick<LoaderOptions, "tenants" | "pids">;

export function withKeyspaces<T>(
  count: number,
  use: (servers: Servers, cluster: KeyspaceCluster) => Promise<T>,
): Promise<T> {
  return withKeyspaceCluster(async (cluster) => {
    const names = Array.from({ length: count }, (_, i) => `tenant-${i}`);
    for (const name of names) await cluster.create(name);
    const tenants = names.map((name) => `${cluster.readyEndpoints.join()}/${name}`);
    return use({ tenants, pids: [...cluster.pids.values()] }, cluster);
  });
}

export function withEtcdClusters<T>(etcd: System, count: number, use: (servers: Servers) => Promise<T>): Promise<T> {
  if (count === 0) return use({ tenants: [], pids: [] });
  return withEtcdClusters(etcd, count - 1, ({ tenants, pids }) =>
    etcd.use((next) => use({ tenants: [...tenants, next.endpoints.join()], pids: [...pids, ...next.pids.values()] })),
  );
}
