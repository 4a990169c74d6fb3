import { get, type IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import type { Admin, Store } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { aggregateMetrics, parseMetrics, type Scrape, type StoreMetrics } from "./store-metrics.js";

const TIMEOUT_MS = 3_000;

/**
 * A store registers the address that its status server is bound to. A wildcard or loopback host means the store's own
 * host.
 */
function metricsAddress({ address, statusAddress }: Store): string {
  return statusAddress.replace(/^(?:0\.0\.0\.0|127\.0\.0\.1|\[::1?\])(?=:)/, address.replace(/:\d+$/, ""));
}

async function download(address: string, signal: AbortSignal): Promise<string> {
  const socketPath = /^unix:(.*)/.exec(address)?.[1];
  const url = `http://${socketPath === undefined ? address : "localhost"}/metrics`;
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(url, { socketPath, agent: false, signal }, resolve).on("error", reject);
  });
  const body = await text(response);
  if (response.statusCode !== 200) throw new RheaError("UNAVAILABLE", `HTTP status ${response.statusCode ?? 0}`);
  return body;
}

async function keyspacesOf(admin: Pick<Admin, "tenantLoads">, { address }: Store): Promise<Scrape["keyspaces"]> {
  const loads = await admin.tenantLoads(address, { timeoutMs: TIMEOUT_MS }).catch((error: unknown) => {
    if (RheaError.from(error).code === "VERSION_UNSUPPORTED") return []; // during a rolling upgrade
    throw error;
  });
  return new Map(loads.filter(({ kind }) => kind === "keyspace").map((load) => [load.name, load]));
}

/**
 * Scrapes `/metrics` and the tenants' loads of the stores for the monitor, and retains each store's previous scrape to
 * compute rates.
 */
export class Scraper {
  /** Names a store that the last round could not scrape. */
  error: string | undefined;
  /** True after a round that had no recent round to compare with, and so produced no rates. */
  isBaseline = true;
  readonly #dial: (address: string) => string;
  #previous = new Map<string, Scrape>();

  constructor(dial = (address: string) => address) {
    this.#dial = dial;
  }

  /**
   * Runs one round. Rounds must not overlap, because each replaces the previous scrapes. Those older than `maxAgeMs`
   * are not used for rates. A store that fails is left out, and sets `error`.
   */
  async scrape(admin: Pick<Admin, "tenantLoads">, stores: readonly Store[], maxAgeMs: number): Promise<StoreMetrics> {
    const previous = new Map([...this.#previous].filter(([, { atMs }]) => Date.now() - atMs <= maxAgeMs));
    const current = new Map<string, Scrape>();
    const errors: string[] = [];
    await Promise.all(
      stores.map(async (store) => {
        const address = metricsAddress(store);
        const signal = AbortSignal.timeout(TIMEOUT_MS);
        try {
          const series = parseMetrics(await download(this.#dial(address), signal));
          const keyspaces = await keyspacesOf(admin, store);
          // A restart resets the counters, so only scrapes of the same incarnation are compared.
          current.set(`${store.storeId}/${store.incarnation}`, { atMs: Date.now(), series, keyspaces });
        } catch (thrown) {
          const cause = signal.aborted ? "timed out" : RheaError.from(thrown).message;
          errors.push(`No metrics from ${store.name} at ${address}: ${cause}`);
        }
      }),
    );
    this.error = errors[0];
    this.isBaseline = previous.size === 0;
    this.#previous = current;
    return aggregateMetrics([...current].map(([id, after]) => ({ before: previous.get(id), after })));
  }
}
