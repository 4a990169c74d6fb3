/** A simulated cluster with default timeouts, faults that slow a store, and timed calls on both APIs. */
import assert from "node:assert/strict";
import { createClient, type RheaClient } from "@rhea/client";
import { toBytes } from "@rhea/proto";
import { WatchRequest, WatchResponse } from "@rhea/proto/etcd";
import type { Request } from "../../keyspaces/model.js";
import { encode } from "../../keyspaces/wire.js";
import { finishCall } from "../../merges/merge-context.js";
import { createSimContext } from "../../world/context.js";
import { processEnvironment } from "../../world/process-environment.js";
import type { SimStore } from "../../world/sim-store.js";
import { startSmallCluster, type SmallCluster } from "../../world/small-cluster.js";

const RAFT = { tickMs: 75, electionTicks: 8, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };
const KEYSPACE = "k0";
const CALL = { timeoutMs: 30_000 };

export type Cause = "disk" | "disk_stalled" | "cpu" | "network";

const keyOf = (index: number): string => String(index).padStart(4, "0");

export const leadersOn = ({ engine }: SimStore): number => engine?.host.stats().leaders ?? 0;

export class SlowCluster {
  readonly sim: SmallCluster;
  readonly #client: RheaClient;

  constructor(sim: SmallCluster) {
    this.sim = sim;
    this.#client = createClient({ pd: sim.pd }, processEnvironment(sim, "client"));
  }

  /** Resolves when the leaders are balanced. */
  static async start(seed: number, { storeCount = 3, regions = 6, keyspaces = 1 } = {}): Promise<SlowCluster> {
    const context = createSimContext(seed);
    // Random delays of 50 ms would decide the percentiles.
    context.net.faults.tailRatio = 0;
    const sim = await startSmallCluster(context, {
      storeCount,
      raft: RAFT,
      flags: { "sessions.idle-ms": 60_000 },
      settings: { mergeLimit: 0 },
      keyspaces: [KEYSPACE],
    });
    const cluster = new SlowCluster(sim);
    for (let i = 0; i < keyspaces; i++) await cluster.finish(sim.admin.keyspaces.create(`k${i}`, {}, CALL));
    for (let i = 1; i < regions; i += 16)
      await cluster.#split(Array.from({ length: Math.min(16, regions - i) }, (_, j) => keyOf(i + j)));
    for (let terms = 0; terms !== cluster.terms();) {
      terms = cluster.terms();
      await cluster.run(11_000);
    }
    return cluster;
  }

  store(index: number): SimStore {
    return this.sim.stores()[index] ?? assert.fail(`there is no store ${index}`);
  }

  async run(ms: number): Promise<void> {
    await this.sim.queue.runUntil(this.sim.queue.nowMs + ms);
    assert.deepEqual(this.sim.violations, []);
  }

  /** Advances time until the promise settles. */
  finish<T>(promise: Promise<T>): Promise<T> {
    return finishCall(this.sim, 60_000, promise).finally(() => assert.deepEqual(this.sim.violations, []));
  }

  /** Returns a function that ends the fault. */
  slow(store: SimStore, cause: Cause): () => void {
    const { net, queue } = this.sim;
    let isStarved = cause === "cpu";
    const starve = (): void => {
      if (!isStarved) return;
      store.pause(200);
      queue.plan(250, starve);
    };
    starve();
    if (cause === "network") net.slowNodes.set(store.node, 50);
    else if (cause !== "cpu") store.disk.slowByMs = cause === "disk" ? 100 : 3_600_000;
    return () => {
      isStarved = false;
      net.slowNodes.delete(store.node);
      store.disk.slowByMs = 0;
    };
  }

  /** The slow stores that PD lists, such as "s1 disk". */
  async reported(): Promise<string[]> {
    const stores = await this.finish(this.sim.admin.stores(CALL));
    return stores.flatMap(({ store, slowCause }) => (slowCause === "" ? [] : `${store?.name ?? ""} ${slowCause}`));
  }

  /** The sum of all regions' terms, which grows with every change of leader. */
  terms(): number {
    const regions = this.sim.members[0]?.leading?.cluster.regions;
    return regions?.scan("", "", regions.size).reduce((sum, { term }) => sum + term, 0) ?? 0;
  }

  etcdCall(store: SimStore, request: Request): Promise<void> {
    const { method, bytes } = encode(request);
    return new Promise((resolve, reject) => {
      this.sim.ports
        .findLast(({ node }) => node === store.node)
        ?.call(KEYSPACE, method, {
          onMessage: () => undefined,
          onEnd: ({ code, message }) => (code === 0 ? resolve() : reject(new Error(message))),
        })
        .send(bytes);
    });
  }

  /** Watches a key of the keyspace. The result grows by the version of each event, or 0 if the watch ends. */
  watch(store: SimStore, key: string): number[] {
    const versions: number[] = [];
    this.sim.ports
      .findLast(({ node }) => node === store.node)
      ?.call(KEYSPACE, "Watch/Watch", {
        onMessage: (bytes) => versions.push(...WatchResponse.decode(bytes).events.map(({ kv }) => kv?.version ?? 0)),
        onEnd: () => versions.push(0),
      })
      .send(toBytes(WatchRequest, { createRequest: { key: Buffer.from(key) } }));
    return versions;
  }

  /** Makes ten calls of each kind per second, and returns each kind's p90 in ms. A failed call counts as Infinity. */
  async load(seconds: number, etcdStore: SimStore): Promise<Map<string, number>> {
    const { queue, random } = this.sim;
    const calls = Object.entries<(key: string) => Promise<unknown>>({
      put: (key) => this.#client.put(key, "v"),
      get: (key) => this.#client.get(key),
      "follower get": (key) => this.#client.get(key, { readFrom: "any" }),
      "etcd put": (key) => this.etcdCall(etcdStore, { success: [{ kind: "put", key, value: "v", lease: 0 }] }),
      "etcd get": (key) =>
        this.etcdCall(etcdStore, { success: [{ kind: "range", key, end: "", revision: 0, limit: 0 }] }),
    }).map(([name, call]) => ({ name, call, times: Array<number>(10 * seconds).fill(Infinity) }));
    for (let i = 0; i < 10 * seconds; i++) {
      for (const { call, times } of calls) {
        const startMs = queue.nowMs;
        call(keyOf(random.int(6))).then(
          () => (times[i] = queue.nowMs - startMs),
          () => undefined,
        );
        await this.run(100 / calls.length);
      }
    }
    return new Map(calls.map(({ name, times }) => [name, times.toSorted((a, b) => a - b)[9 * seconds] ?? Infinity]));
  }

  async #split(splitKey: readonly string[]): Promise<void> {
    const { admin, until } = this.sim;
    const startKey = Buffer.from(splitKey[0] ?? "");
    await until("no split", async () => {
      const region = (await admin.regions({ startKey, limit: 1 })).routes[0]?.region;
      if (region && startKey.equals(region.startKey)) return "";
      await admin.addOperation({ kind: "split", regionId: region?.regionId ?? 0, splitKey });
      return "it is running";
    });
  }
}
