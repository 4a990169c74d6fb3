/**
 * The router's two sources of routes: PD, and the stores themselves for when PD is unavailable. A store's response
 * counts only if it is of this client's cluster, because another cluster may have taken over its address.
 */
import { RheaError, type Net, type RpcChannel, type Scheduler } from "@rhea/common";
import { KvMethods, PdMethods, type Store } from "@rhea/proto";
import type { PdClient } from "../admin/pd-client.js";
import type { KnownCluster } from "../known-cluster.js";
import type { RouteResponse, RouteSource } from "./router.js";
import type { StoreHint } from "./store-hints.js";
import { searchStores } from "./store-search.js";

/** Time for a lookup at PD before the stores are asked. */
const PD_TIMEOUT_MS = 1_500;
/** Time for one store's answer. */
const STORE_TIMEOUT_MS = 1_000;

/**
 * Routes from PD. A PD that has lost its metadata still lists the stores; they are passed to `learn`, so that they can
 * be queried instead.
 */
export function pdRoutes(pd: PdClient, learn: (stores: readonly Store[]) => void): RouteSource {
  const { header } = pd;
  const options = { timeoutMs: PD_TIMEOUT_MS };
  return {
    name: "PD",
    async routes(key, count) {
      try {
        return await pd.call(PdMethods.GetRegion, { header, key, prefetch: count - 1 }, options);
      } catch (thrown) {
        if (RheaError.from(thrown).code !== "PD_RECORDS_LOST") throw thrown;
        const { stores } = await pd.call(PdMethods.GetStores, { header }, options);
        learn(stores.flatMap(({ store }) => store ?? []));
        throw thrown;
      }
    },
  };
}

/** What is needed to ask stores. */
export interface StoreRoutesOptions {
  readonly net: Net;
  readonly scheduler: Scheduler;
  readonly cluster: KnownCluster;
  /** Addresses of stores at the time of a lookup. */
  readonly known: () => Iterable<string>;
  /** Fallback addresses, tried in order if no known store responds. */
  readonly hints: () => readonly StoreHint[];
}

/** Routes from stores. */
export class StoreRoutes implements RouteSource {
  readonly name = "stores";
  readonly #options: StoreRoutesOptions;
  readonly #channels = new Map<string, RpcChannel>();
  #isClosed = false;

  constructor(options: StoreRoutesOptions) {
    this.#options = options;
  }

  async routes(key: Buffer, count: number): Promise<RouteResponse> {
    const { known, hints, scheduler } = this.#options;
    const search = (addresses: Iterable<string>, clusterId: number) =>
      searchStores(key, addresses, (address) => this.#query(address, key, count, clusterId), scheduler);
    const first = [...known()];
    try {
      return await search(first, 0);
    } catch (thrown) {
      let error = thrown;
      for (const { addresses, clusterId } of hints()) {
        try {
          if (addresses.length > 0 && !this.#isClosed) return await search(addresses, clusterId);
        } catch (cause) {
          // A hint may be wrong, so its error is made retryable, and never replaces the error of a known store.
          if (first.length === 0) error = new RheaError("UNAVAILABLE", RheaError.from(cause).message, { cause });
        }
      }
      throw error;
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  /** `hinted`: the cluster id to require while the client knows none. */
  async #query(address: string, key: Buffer, count: number, hinted: number): Promise<RouteResponse> {
    const { net, cluster } = this.#options;
    if (this.#isClosed) throw new RheaError("SHUTTING_DOWN", "the client was closed");
    const channel = this.#channels.getOrInsertComputed(address, () => net.connect(address));
    try {
      const request = { startKey: key, limit: count, clusterId: cluster.clusterId || hinted };
      const response = await channel.unary(KvMethods.Routes, request, { timeoutMs: STORE_TIMEOUT_MS });
      cluster.observe(response.clusterId, `the store at ${address}`);
      return response;
    } catch (error) {
      if (this.#channels.get(address) === channel) this.#channels.delete(address);
      channel.close(); // the next lookup connects at once
      throw error;
    }
  }
}
