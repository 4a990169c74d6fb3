/** The status pages of `rhea-gateway`: /livez, /readyz and /metrics. */
import { setTimeout as sleep } from "node:timers/promises";
import { RheaError } from "@rhea/common";
import type { StatusPage } from "@rhea/rpc";
import type { Registry } from "prom-client";
import type { Exchanges } from "../http/exchange.js";

const OK = { status: 200, body: "ok\n" };
/** Shorter than a kubelet's default timeout. */
const READY_MS = 800;

/**
 * Ready from the cluster's first answer until the gateway drains. A later outage would take all gateways out of service
 * at once, although most outages, such as PD's, leave keys available.
 */
export async function readiness({ phase, authenticator }: Exchanges): Promise<StatusPage> {
  const notReady = (why: string): StatusPage => ({ status: 503, body: `${why}\n` });
  if (phase !== "serving") return notReady(phase);
  return Promise.race([
    authenticator.ready().then(
      () => OK,
      (error: unknown) => notReady(RheaError.from(error).message),
    ),
    sleep(READY_MS, notReady("the cluster has not answered yet"), { ref: false }),
  ]);
}

export function statusPages(
  exchanges: Exchanges,
  registry: Registry,
): Record<string, () => StatusPage | Promise<StatusPage>> {
  return {
    "/livez": () => OK,
    "/readyz": () => readiness(exchanges),
    "/metrics": async () => ({ status: 200, contentType: registry.contentType, body: await registry.metrics() }),
  };
}
