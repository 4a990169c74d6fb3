/** The operator's HTTP endpoints for kubelet probes and Prometheus. */
import { withDualStack } from "@rhea/common/env-node";
import { startStatusServer, type StatusPage } from "@rhea/rpc";
import type { Registry } from "prom-client";

export interface HealthServerOptions {
  /** `host:port`; port 0 takes a free one. As in Go, 0.0.0.0 includes IPv6. */
  readonly address: string;
  /** Returns why the process cannot do its work yet; undefined when it can. A candidate that does not lead is ready. */
  readonly readinessProblem: () => string | undefined;
  readonly registry: Pick<Registry, "metrics" | "contentType">;
  /** Further metrics, for a reader with the bearer token that is in the file. */
  readonly tenants?: { readonly tokenFile: string | undefined; readonly metrics: () => Promise<string> };
}

/** Serves `/livez`, `/readyz` and `/metrics` in plain HTTP. Throws UNAVAILABLE if the address is taken. */
export async function startHealthServer(
  options: HealthServerOptions,
): Promise<{ readonly address: string; close(): Promise<void> }> {
  const page = (problem: string | undefined): StatusPage =>
    problem === undefined ? { status: 200, body: "ok\n" } : { status: 503, body: `${problem}\n` };
  const { address } = await withDualStack({ dualStack: true, address: options.address });
  return startStatusServer({
    address,
    metricsTokenFile: options.tenants?.tokenFile,
    routes: {
      "/livez": () => page(undefined),
      "/readyz": () => page(options.readinessProblem()),
      "/metrics": async (_query, namesTenants) => ({
        status: 200,
        contentType: options.registry.contentType,
        body: [await options.registry.metrics(), namesTenants ? await options.tenants?.metrics() : ""].join(""),
      }),
    },
  });
}
