/** Times round trips to a few other stores. The fastest counts, so that another store's slow link does not. */
import { LatencyMethods, withoutLoopLag, type StoreInit } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import { StoreCalls } from "../base/store-calls.js";
import type { AddressCache } from "../pd-client/address-cache.js";

const MAX_TARGETS = 3;
/** A single answer does not show which end is slow. */
const MIN_ANSWERS = 2;
/** Behind a slower link, a store loses its elections anyway. */
const TIMEOUT = { timeoutMs: 2_000 } as const;

/**
 * The IDs of the stores that follow this one in a ring. With three or more zones it takes one from each other zone:
 * otherwise a store that is alone in its zone would look slower than those with a neighbour.
 */
export function probeTargets(ownId: number, stores: readonly StoreInit[]): number[] {
  const all = stores
    .filter(({ diskLost }) => diskLost !== true)
    .map(({ storeId = 0, labels }) => ({ storeId, zone: labels?.["zone"] }))
    .sort((a, b) => a.storeId - b.storeId);
  const ring = [...all.filter(({ storeId }) => storeId > ownId), ...all.filter(({ storeId }) => storeId < ownId)];
  const zones = new Set([all.find(({ storeId }) => storeId === ownId)?.zone]);
  const onePerZone = ring.filter(({ zone }) => !zones.has(zone) && zones.add(zone));
  return (onePerZone.length >= MIN_ANSWERS ? onePerZone : ring).slice(0, MAX_TARGETS).map(({ storeId }) => storeId);
}

export class NetworkProbe {
  readonly #env: StoreEnvironment;
  readonly #targets: () => number[];
  readonly #calls: StoreCalls;
  #lastTargets = "";
  #lastMs = 0;

  constructor(env: StoreEnvironment, storeId: number, addresses: AddressCache) {
    this.#env = env;
    this.#targets = () => probeTargets(storeId, addresses.all());
    this.#calls = new StoreCalls({ env, resolveStore: (id) => addresses.resolve(id) });
  }

  /**
   * Returns the last round trip in ms, or 0 if too few stores answered, and starts the next. PD leaves 0 out of its
   * median, so a measured round trip is at least 1.
   */
  sample(): number {
    const targets = this.#targets();
    if (targets.join() !== this.#lastTargets) this.#calls.close();
    this.#lastTargets = targets.join();
    void Promise.all(targets.map((storeId) => this.#ping(storeId))).then((results) => {
      const answers = results.filter((answer) => answer !== undefined).sort((a, b) => a.ms - b.ms);
      const fastest = answers.length < MIN_ANSWERS ? undefined : answers[0];
      this.#lastMs = fastest === undefined ? 0 : Math.max(1, withoutLoopLag(fastest.ms, fastest.loopLagMs));
    });
    return this.#lastMs;
  }

  close(): void {
    this.#calls.close();
  }

  #ping(storeId: number): Promise<{ ms: number; loopLagMs: number } | undefined> {
    const { clock } = this.#env;
    return this.#calls.tryCall(storeId, async (channel) => {
      const sentMs = clock.monotonicMs();
      const { loopLagMs } = await channel.unary(LatencyMethods.Ping, {}, TIMEOUT);
      return { ms: clock.monotonicMs() - sentMs, loopLagMs };
    });
  }
}
