/** What each tenant uses of a store, for its metrics and for administrators. */
import type { RpcServer } from "@rhea/common";
import { KvMethods, type TenantLoad } from "@rhea/proto";
import { requireCluster } from "../base/protocol.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import type { UserCache } from "../pd-client/user-cache.js";

interface Dependencies {
  readonly engine: Pick<StoreEngineCore, "admission" | "keyspaces">;
  readonly users: Pick<UserCache, "tenants">;
}

/** Leaves out undeclared tenants, because clients can invent any number of them. */
export function tenantLoads({ engine: { admission, keyspaces }, users }: Dependencies): TenantLoad[] {
  const hosted = [...keyspaces.all.hosted()].map(({ name = "" }) => admission.tenant("keyspace", name));
  const system = admission.tenants().filter(({ name }) => /^(system|admin)\//.test(name));
  return [...users.tenants, ...system, ...hosted].map((tenant) => ({
    kind: tenant.kind,
    name: tenant.name,
    weight: tenant.weight,
    busyMs: tenant.stats.busyMs,
    queueDelayMs: tenant.queueDelayMs(),
    rejected: tenant.stats.rejected,
    memoryBytes: tenant.memory.usedBytes,
  }));
}

export function addTenantLoadsService(
  server: RpcServer,
  store: Dependencies & { readonly identity: Parameters<typeof requireCluster>[1] },
): void {
  server.unary(KvMethods.TenantLoads, async ({ clusterId }) => {
    requireCluster(clusterId, store.identity);
    return { tenants: tenantLoads(store) };
  });
}
