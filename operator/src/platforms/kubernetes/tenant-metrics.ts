/**
 * Serves the metrics that name tenants for the clusters with TLS, whose pods keep them from anonymous readers. A token
 * for those pods would reach every pod that a team gives their labels, so Prometheus sends one only to the operator.
 */
import type { Admin } from "@rhea/client";
import { RheaError, type Logger } from "@rhea/common";
import { TENANT_METRICS, USER_METRICS, type TenantMetric } from "@rhea/proto";
import { Counter, Gauge, Registry } from "prom-client";
import type { ClusterIdentity } from "../../specs/index.js";

const CALL = { timeoutMs: 2_000 };
/** As the chart's PodMonitor labels a cluster's own series. */
const CLUSTER_LABELS = ["namespace", "rheakv_io_cluster"];

type Cluster = Pick<ClusterIdentity, "namespace" | "name">;
type Connect = () => Pick<Admin, "userUsage" | "stores" | "tenantLoads" | "close">;

export class TenantMetrics {
  readonly #clusters = new Map<string, Cluster & { readonly connect: Connect }>();

  /** Without `connect`, the cluster has no series here. */
  track({ namespace, name }: Cluster, connect: Connect | undefined): void {
    if (connect === undefined) this.#clusters.delete(`${namespace}/${name}`);
    else this.#clusters.set(`${namespace}/${name}`, { namespace, name, connect });
  }

  /** Asks the clusters, and returns Prometheus text. What does not answer is left out. */
  async scrape(logger: Logger): Promise<string> {
    const registry = new Registry();
    const addUser = familiesIn(registry, USER_METRICS, ["user"]);
    const addTenant = familiesIn(registry, TENANT_METRICS, ["pod", "kind", "tenant"]);
    const read = async ({ namespace, name, connect }: Cluster & { readonly connect: Connect }) => {
      const orNone = (error: unknown): never[] => {
        const fields = { cluster: `${namespace}/${name}`, error: RheaError.from(error).message };
        logger.log("debug", "tenants' metrics were not read", fields);
        return [];
      };
      const admin = connect();
      const [users, stores] = await Promise.all([
        admin.userUsage(CALL).catch(orNone),
        admin.stores(CALL).catch(orNone),
      ]);
      for (const usage of users) addUser(usage, [namespace, name, usage.name]);
      const serving = stores.flatMap(({ store, connected }) => (connected && store) || []);
      await Promise.all(
        serving.map(async (store) => {
          for (const load of await admin.tenantLoads(store.address, CALL).catch(orNone))
            addTenant(load, [namespace, name, store.name, load.kind, load.name]);
        }),
      );
      admin.close();
    };
    await Promise.all([...this.#clusters.values()].map(read));
    return registry.metrics();
  }
}

/** Returns the function that adds a row's series. */
function familiesIn<Row>(registry: Registry, metrics: readonly TenantMetric<Row>[], labels: readonly string[]) {
  const families = metrics.map(({ name, type, help, read }) => {
    const config = { name, help, labelNames: [...CLUSTER_LABELS, ...labels], registers: [registry] };
    return { read, family: type === "gauge" ? new Gauge(config) : new Counter(config) };
  });
  return (row: Row, labelValues: readonly string[]): void => {
    for (const { read, family } of families) {
      const value = read(row);
      if (value !== undefined) family.labels(...labelValues).inc(value);
    }
  };
}
