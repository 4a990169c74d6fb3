/** Where routes come from: PD, or any store. */
import { RheaError, type Net, type RpcChannel, type Scheduler, type TimerHandle } from "@rhea/common";
import { KvMethods, PdMethods, type Store } from "@rhea/proto";
import type { PdClient } from "../admin/pd-client.js";
import type { KnownCluster } from "../known-cluster.js";
import type { RouteAnswer, RouteSource } from "./router.js";

/** Time for a lookup at PD before the stores are asked. */
const PD_TIMEOUT_MS = 1_500;
/** Time for one store's answer. */
const STORE_TIMEOUT_MS = 1_000;
/** So long the other stores are waited for once one has named the key's region without leading it. */
const SECOND_OPINION_MS = 150;

/** Routes from PD. One that has lost its records still says where the stores are: `learn` hears it, and they know the routes. */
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
}

/**
 * Routes from stores. Each knows its own regions, but one that was away, or has an older disk, knows them as they were and cannot tell. So the
 * word of a region's leader ends a lookup; without it, all that answer are heard, and the router takes the newest of what they say.
 */
export class StoreRoutes implements RouteSource {
  readonly name = "stores";
  readonly #options: StoreRoutesOptions;
  readonly #channels = new Map<string, RpcChannel>();

  constructor(options: StoreRoutesOptions) {
    this.#options = options;
  }

  routes(key: Buffer, count: number): Promise<RouteAnswer> {
    const addresses = [...new Set(this.#options.known())];
    return new Promise((resolve, reject) => {
      const answers: RouteAnswer[] = [];
      let lastError = new RheaError("UNAVAILABLE", "no store's address is known");
      let open = addresses.length;
      let timer: TimerHandle | undefined;
      const end = (): void => {
        timer?.cancel();
        if (answers.length === 0) reject(lastError);
        else resolve(joined(answers));
      };
      if (open === 0) end();
      for (const address of addresses) {
        this.#ask(address, key, count).then(
          (answer) => {
            answers.push(answer);
            if (--open === 0 || isLeaders(answer, key, address)) end();
            else if (holding(answer, key) !== undefined) {
              timer ??= this.#options.scheduler.setTimer(SECOND_OPINION_MS, end);
            }
          },
          (error: unknown) => {
            lastError = RheaError.from(error);
            if (--open === 0) end();
          },
        );
      }
    });
  }

  close(): void {
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  async #ask(address: string, key: Buffer, count: number): Promise<RouteAnswer> {
    const { net, cluster } = this.#options;
    let channel = this.#channels.get(address);
    if (channel === undefined) {
      channel = net.connect(address);
      this.#channels.set(address, channel);
    }
    try {
      const request = { startKey: key, limit: count, clusterId: cluster.clusterId };
      const answer = await channel.unary(KvMethods.Routes, request, { timeoutMs: STORE_TIMEOUT_MS });
      cluster.meet(answer.clusterId, `the store at ${address}`);
      return answer;
    } catch (error) {
      if (this.#channels.get(address) === channel) this.#channels.delete(address);
      channel.close(); // the next lookup connects at once
      throw error;
    }
  }
}

function holding({ routes }: RouteAnswer, key: Buffer): RouteAnswer["routes"][number] | undefined {
  return routes.find(
    ({ region }) =>
      region !== null &&
      Buffer.compare(region.startKey, key) <= 0 &&
      (region.endKey.length === 0 || Buffer.compare(key, region.endKey) < 0),
  );
}

/** Whether the store that answered leads the region of the key. */
function isLeaders(answer: RouteAnswer, key: Buffer, address: string): boolean {
  const leader = holding(answer, key)?.leader?.storeId ?? 0;
  return leader !== 0 && answer.stores.some((store) => store.storeId === leader && store.address === address);
}

/** All answers as one. The last is the leader's if there is one: it says first who leads, and last where the stores are. */
function joined(answers: readonly RouteAnswer[]): RouteAnswer {
  return {
    routes: answers.toReversed().flatMap(({ routes }) => routes),
    stores: answers.flatMap(({ stores }) => stores),
  };
}
