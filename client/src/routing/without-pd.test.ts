/** Lookups while no PD answers, among stores that list what the test gives them. */
import assert from "node:assert/strict";
import { RheaError, sleep } from "@rhea/common";
import { KvMethods } from "@rhea/proto";
import { createRandom, TestNet, VirtualTime } from "@rhea/testkit";
import { createClient } from "../client.js";
import { KnownCluster } from "../known-cluster.js";
import type { ConnectOptions } from "../options.js";
import { Router } from "./router.js";
import { StoreRoutes } from "./sources.js";
import { serviceHint } from "./store-hints.js";

const keyOf = (i: number): string => (i === 0 ? "" : String(i).padStart(6, "0"));

/** The region over [from, to), led by the first of its stores. */
function routeOf(regionId: number, from: number, to: number, storeIds: readonly number[], version = 1) {
  const [startKey, endKey] = [Buffer.from(keyOf(from)), Buffer.from(keyOf(to))];
  const peers = storeIds.map((storeId) => ({ storeId, peerId: storeId }));
  return {
    region: { regionId, startKey, endKey, epoch: { version, confVer: 1 }, peers },
    leader: peers[0] ?? null,
    to,
  };
}

/** Stores of cluster 7 at `sN:1`. */
async function startStores(count: number) {
  const time = new VirtualTime();
  const net = new TestNet(time, 0);
  const book = Array.from({ length: count }, (_, i) => ({ storeId: i + 1, address: `s${i + 1}:1` }));
  const held = new Map(book.map(({ storeId }) => [storeId, [] as ReturnType<typeof routeOf>[]]));
  const state = { clusterId: 7, queried: 0, open: 0, mostOpen: 0, cache: undefined as string | undefined, writes: 0 };
  const serve = async (storeId: number, address: string): Promise<void> => {
    const server = net.of(address).createServer();
    server.unary(KvMethods.Routes, async ({ startKey, limit, clusterId }) => {
      state.queried++;
      state.mostOpen = Math.max(state.mostOpen, ++state.open);
      await sleep(time.scheduler, 100);
      state.open--;
      if (![0, state.clusterId].includes(clusterId)) throw new RheaError("CLUSTER_MISMATCH", "another cluster");
      const own = held.get(storeId) ?? [];
      const from = Number(startKey.toString());
      const at = own.findIndex(({ to }) => to === 0 || to > from);
      return { routes: at < 0 ? [] : own.slice(at, at + limit), stores: book, clusterId: state.clusterId };
    });
    await server.listen(address);
  };
  for (const { storeId, address } of book) await serve(storeId, address);
  const place = (route: ReturnType<typeof routeOf>): void => {
    for (const { storeId } of route.region.peers) held.get(storeId)?.push(route);
  };
  const env = { net: net.of("client"), clock: time.clock, scheduler: time.scheduler, rng: createRandom(1) };
  const source = new StoreRoutes({ ...env, cluster: new KnownCluster(7), known: () => ["s1:1"], hints: () => [] });
  const write = (text: string): void => {
    state.cache = text;
    state.writes++;
  };
  const connect = async (options: ConnectOptions): Promise<void> => {
    const client = createClient(options, { ...env, storeCache: { read: () => state.cache, write } });
    await time.finish(client.ready()).finally(() => client.close());
  };
  return { time, held, state, serve, place, connect, router: new Router({ ...env, sources: [source] }) };
}

describe("routing without PD", () => {
  it("finds all of 30,000 regions on 30 stores from the address of one @slow", async function () {
    this.timeout(60_000);
    const { time, state, place, router } = await startStores(30);
    const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    for (let i = 0; i < 30_000; i++) {
      const first = random.int(30);
      const storeIds = [0, 1 + random.int(14), 15 + random.int(15)].map((step) => 1 + ((first + step) % 30));
      place(routeOf(i + 1, i, (i + 1) % 30_000, storeIds));
    }
    for (let i = 0; i < 30_000; i++) {
      if (router.get(keyOf(i)) === undefined) await time.finish(router.lookup(keyOf(i)));
      assert.equal(router.get(keyOf(i))?.regionId, i + 1);
    }
    assert(state.queried < 15_000, `${state.queried} questions`);
  });

  it("asks a bounded number of stores at once, and goes past one that knows a region from before its merge", async () => {
    const { time, held, state, place, router } = await startStores(200);
    held.get(1)?.push(routeOf(2, 5, 0, [2, 1, 3]));
    place(routeOf(1, 0, 0, [200, 199, 198], 3));
    await time.finish(router.lookup(keyOf(7)));
    assert.deepEqual([router.get(keyOf(7))?.regionId, router.leaderOf(1)], [1, 200]);
    assert(state.mostOpen <= 34, `${state.mostOpen} at once`);
  });

  it("goes straight to the leader that a store names", async () => {
    const { time, state, place, router } = await startStores(200);
    place(routeOf(1, 0, 0, [200, 1, 2]));
    await time.finish(router.lookup("a"));
    assert(state.queried < 100, `${state.queried} questions`);
  });

  it("finds the stores' Service by the name of PD's", async () => {
    const { serve, place, connect } = await startStores(3);
    place(routeOf(1, 0, 0, [3]));
    await serve(1, "my-pd-stores.team.svc:7410");
    await connect({ pd: ["my-pd-pd.team.svc:7400"] });
    const pd = ["demo-pd-0.demo-pd.team.svc.cluster.local:7400", "demo-pd.example.com:7400", "10.0.0.1:7400"];
    assert.deepEqual(serviceHint(pd).addresses, ["demo-stores.team.svc.cluster.local:7410"]);
  });

  it("finds the stores that an earlier client met, and writes only what is new", async () => {
    const { state, place, connect } = await startStores(3);
    place(routeOf(1, 0, 0, [3]));
    await assert.rejects(connect({ pd: ["pd:1"] }), {
      code: "DEADLINE_EXCEEDED",
      message: /give the option stores or cacheDir/,
    });
    await connect({ stores: ["s1:1"] });
    await connect({ pd: ["pd:1"] });
    assert.equal(state.writes, 1);
  });

  it("takes no other cluster for its own because of the cache", async () => {
    const { state, place, connect } = await startStores(1);
    place(routeOf(1, 0, 0, [1]));
    await connect({ stores: ["s1:1"] });
    await assert.rejects(connect({ pd: ["pd:1"], clusterId: 8 }), { code: "DEADLINE_EXCEEDED" });
    state.clusterId = 8;
    await assert.rejects(connect({ pd: ["pd:1"] }), { code: "DEADLINE_EXCEEDED" });
    await connect({ stores: ["s1:1"] });
    assert.equal(state.cache, '{"clusterId":8,"stores":["s1:1"]}');
  });

  it("takes a damaged cache for none, and mends it", async () => {
    const { state, place, connect } = await startStores(1);
    place(routeOf(1, 0, 0, [1]));
    const damaged = [
      "\0\0",
      "null",
      '{"stores":["s1:1"]}',
      '{"clusterId":7,"stores":7}',
      '{"clusterId":7,"stores":[7,""]}',
    ];
    for (const text of damaged) {
      state.cache = text;
      await assert.rejects(connect({ pd: ["pd:1"] }), { code: "DEADLINE_EXCEEDED" });
      await connect({ stores: ["s1:1"] });
      assert.equal(state.cache, '{"clusterId":7,"stores":["s1:1"]}');
    }
  });
});
