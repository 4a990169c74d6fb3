import assert from "node:assert/strict";
import type { ConnectOptions, ReadOptions } from "@rhea/client";
import { CommandKind } from "@rhea/proto";
import { wireError } from "./testing/fault-proxy.js";
import { makeSimulation } from "./testing/simulation.js";

const IN_ZONE_3 = { readFrom: "nearest", labels: { zone: "z3" } } as const;

/** Store n stands in zone zn; store 1 leads region 10, which holds "0" at "a". */
async function makeZones(options: Partial<ConnectOptions>, splitKeys: string[] = [], count = 3) {
  const sim = await makeSimulation(splitKeys, options, count);
  const { client, proxy, time } = sim;
  proxy.editRoutes = (routes) => ({
    ...routes,
    stores: routes.stores?.map((store) => ({ ...store, labels: { zone: `z${store.storeId ?? 0}` } })),
  });
  await time.finish(client.put("a", "0"));
  /** The stores that got any operation while the call ran, and how long it took. */
  const watch = async <T>(call: () => Promise<T>) => {
    const [from, startMs] = [proxy.seen.length, time.nowMs];
    const result = await time.finish(call());
    return { result, asked: proxy.seen.slice(from).map(({ storeId }) => storeId), tookMs: time.nowMs - startMs };
  };
  const get = (how?: ReadOptions, key = "a") => watch(async () => (await client.get(key, how))?.toString());
  return { ...sim, watch, get };
}

describe("readFrom", () => {
  it("is the client's unless the call says otherwise, for every kind of read and for no write", async () => {
    const { client, watch, get } = await makeZones(IN_ZONE_3);
    const reads: ((how?: ReadOptions) => Promise<unknown>)[] = [
      (how) => client.get("a", how),
      (how) => client.containsKey("a", how),
      (how) => client.multiGet(["a", "b"], how),
      (how) => client.getLatestSequence("a", how),
      (how) => client.scan(how),
      (how) => client.reverseScan({ ...how, limit: 1 }),
      (how) => client.iterator(how).next(),
      (how) => client.batch([{ type: "get", key: "a" }], how),
    ];
    for (const read of reads) {
      assert.deepEqual((await watch(() => read())).asked, [3]);
      assert.deepEqual((await watch(() => read({ readFrom: "leader" }))).asked, [1]);
    }
    assert.deepEqual((await watch(() => client.put("a", "1"))).asked, [1]);
    for (let i = 0; i < 2; i++) {
      assert.deepEqual((await get({ readOnlySafe: false })).asked, [3]);
      assert.deepEqual((await get({ readOnlySafe: false, readFrom: "leader" })).asked, [1]);
    }
  });

  it("any: asks all replicas in turn, a learner too, and each has the last write", async () => {
    const { client, proxy, stores, time } = await makeSimulation([], { readFrom: "any" }, 4);
    await stores.addLearner(10, 4);
    for (let i = 0; i < 8; i++) {
      await stores.write(["a"], `${i}`);
      assert.equal((await time.finish(client.get("a")))?.toString(), `${i}`);
    }
    assert.deepEqual(
      proxy.seen.map(({ storeId }) => storeId),
      [1, 2, 3, 4, 1, 2, 3, 4],
    );
  });

  it("nearest: finds a learner that came later, which has the last write also after the region was quiet @slow", async () => {
    const { stores, time, get } = await makeZones({ readFrom: "nearest", labels: { zone: "z4" } }, [], 4);
    await stores.addLearner(10, 4);
    assert.deepEqual((await get()).asked, [1]);
    for (const value of ["1", "2"]) {
      await stores.write(["a"], value);
      await time.advance(30_000);
      assert.deepEqual(await get(), { result: value, asked: [4], tookMs: 0 });
    }
    await time.advance(30_000);
    assert.deepEqual((await get({ maxStalenessMs: 100 })).asked, [4]);
    await time.advance(30_000);
    stores.cutOff(4);
    await stores.write(["a"], "3");
    const { result, asked } = await get();
    assert.deepEqual([result, asked], ["3", [4, 1]]);
  });

  for (const [cause, stale] of [
    ["network", 3],
    ["disk", 1],
  ] as const) {
    it(`nearest: sends stale reads to store ${stale} after a linearizable one found a slow ${cause} at 3`, async () => {
      const { client, stores, watch, get } = await makeZones(IN_ZONE_3);
      stores.markSlow(3, cause);
      assert.deepEqual([(await get()).asked, (await get()).asked], [[3], [1]]);
      for (const how of [{ readOnlySafe: false }, { maxStalenessMs: 1_000 }])
        assert.deepEqual([(await get(how)).asked, (await watch(() => client.scan(how))).asked], [[stale], [stale]]);
    });
  }

  it("leader: follows the leadership though the client only reads", async () => {
    const { stores, get } = await makeZones({});
    await stores.elect(10, 2);
    assert.deepEqual([(await get()).asked, (await get()).asked], [[1], [2]]);
  });

  it("stays with a replica that left a read to its leader because the key was due to expire", async () => {
    const { client, time, get } = await makeZones(IN_ZONE_3);
    await time.finish(client.put("t", "1", { ttlMs: 100 }));
    assert.equal((await get({}, "t")).result, "1");
    await time.advance(100);
    const { result, asked } = await get({}, "t");
    assert.deepEqual([result, asked], [undefined, [3, 1]]);
    assert.deepEqual((await get()).asked, [3]);
  });

  it("nearest: goes by the round trip where labels do not decide, and follows it", async () => {
    const { proxy, time, get } = await makeZones({ readFrom: "nearest" });
    const askedLater = async (): Promise<number[]> => {
      for (let i = 0; i < 5; i++) await get().then(() => time.advance(1_000));
      return (await get()).asked;
    };
    assert.deepEqual(await askedLater(), [1], "the leader wins a tie");
    proxy.distanceMs.set(1, 40).set(2, 5).set(3, 20);
    assert.deepEqual(await askedLater(), [2]);
    proxy.distanceMs.set(2, 60);
    assert.deepEqual(await askedLater(), [3]);
  });

  it("nearest: goes by labels before the round trip, and connects to no other store", async () => {
    const { proxy, sockets, time, get } = await makeZones(IN_ZONE_3);
    proxy.distanceMs.set(3, 50);
    for (let i = 0; i < 3; i++) {
      assert.deepEqual((await get()).asked, [3]);
      await time.advance(2_000);
    }
    assert.equal(sockets.streams.length, 2);
  });

  it("leaves a replica that lags for the leader, searches for no other, and comes back later", async () => {
    const { client, stores, time, get } = await makeZones(IN_ZONE_3);
    stores.cutOff(3);
    await time.finish(client.put("a", "1"));
    const { result, asked, tookMs } = await get();
    assert.deepEqual([result, asked], ["1", [3, 1]]);
    assert.ok(tookMs <= 300, `${tookMs} ms`);
    const next = await get();
    assert.deepEqual([next.result, next.asked.includes(3), next.tookMs], ["1", false, 0]);
    stores.reconnect();
    await time.advance(5_000);
    assert.deepEqual(await get(), { result: "1", asked: [3], tookMs: 0 });
  });

  it("leaves half of a short timeout to the leader", async () => {
    const { stores, get } = await makeZones(IN_ZONE_3);
    stores.cutOff(3);
    assert.deepEqual((await get({ timeoutMs: 100 })).asked, [3, 1]);
  });

  it("waits for a silent store once, not once for each region", async () => {
    const { proxy, get } = await makeZones(IN_ZONE_3, ["m"]);
    await get();
    proxy.hung.add(3);
    assert.deepEqual((await get()).asked, [1]);
    assert.deepEqual(await get({}, "x"), { result: undefined, asked: [2], tookMs: 0 });
  });

  it("searches for no leader because a replica is slow", async () => {
    const { proxy, get } = await makeZones(IN_ZONE_3);
    for (const distanceMs of [200, 300, 400, 480]) {
      proxy.distanceMs.set(3, distanceMs);
      for (let i = 0; i < 20; i++) assert.deepEqual((await get()).asked, [3]);
    }
    proxy.distanceMs.set(3, 5_000);
    assert.deepEqual((await get()).asked, [3, 1]);
    assert.ok(!proxy.seen.some(({ command }) => command?.kind === CommandKind.CMD_NOOP));
  });

  for (const code of ["NOT_LEADER", "SERVER_BUSY", "REGION_NOT_FOUND", "EPOCH_NOT_MATCH", "CORRUPTION"] as const) {
    it(`goes to the leader at once after ${code}, and does not take the replica's word for who leads`, async () => {
      const { client, proxy, watch, get } = await makeZones(IN_ZONE_3);
      proxy.intercept = ({ storeId }) =>
        storeId === 3 ? wireError(code, { leader: { peerId: 1, storeId: 2 } }) : "serve";
      assert.deepEqual(await get(), { result: "0", asked: [3, 1], tookMs: 0 });
      assert.deepEqual((await watch(() => client.put("a", "1"))).asked, [1]);
    });
  }

  it("learns of a split from a replica without taking that for the child's leader", async () => {
    const { client, stores, time, watch, get } = await makeZones(IN_ZONE_3);
    await stores.split(10, "m", 20, 1);
    await time.advance(500);
    assert.deepEqual((await get({}, "x")).asked, [3, 3]);
    assert.deepEqual((await watch(() => client.put("x", "1"))).asked, [1]);
  });

  it("looks the region up again when the replica has moved away", async () => {
    const { proxy, stores, time, get } = await makeZones(IN_ZONE_3, [], 4);
    await stores.move(10, [1, 2, 4]);
    await time.advance(1_000);
    assert.deepEqual((await get()).asked, [3, 1]);
    for (let i = 0; i < 3; i++) await get({ readFrom: "any" });
    assert.ok(proxy.seen.some(({ storeId }) => storeId === 4));
  });

  it("refuses what it does not know", async () => {
    const { client, proxy } = await makeSimulation();
    const refused = { code: "INVALID_ARGUMENT" };
    await assert.rejects(client.get("a", { readFrom: "follower" as "any" }), refused);
    for (const maxStalenessMs of [-1, 0.5, NaN, 2 ** 32])
      await assert.rejects(client.scan({ maxStalenessMs }), refused);
    await assert.rejects(client.multiGet(["a"], { maxStalenessMs: 1, readOnlySafe: false }), refused);
    assert.equal(proxy.lookups, 0);
    await assert.rejects(makeSimulation([], { readFrom: "toString" as "any" }), refused);
    await assert.rejects(makeSimulation([], { labels: "zone=a" as never }), refused);
  });
});

describe("maxStalenessMs", () => {
  it("lets a replica that is cut off answer until the bound is reached, and no longer", async () => {
    const { client, stores, time, watch, get } = await makeZones(IN_ZONE_3);
    const bound = { maxStalenessMs: 2_000 };
    await get(bound);
    stores.cutOff(3);
    await time.finish(client.put("a", "1"));
    await time.advance(1_900);
    assert.deepEqual(await get(bound), { result: "0", asked: [3], tookMs: 0 });
    assert.deepEqual((await watch(() => client.multiGet(["a"], bound))).asked, [3]);
    assert.deepEqual((await watch(() => client.scan(bound))).asked, [3]);
    await time.advance(101);
    assert.equal((await get(bound)).result, "1");
  });

  it("counts from when the replica asked its leader, not from when the answer came", async () => {
    const { client, stores, time, get } = await makeZones(IN_ZONE_3);
    stores.cutOff(3, false);
    const slow = client.get("a", { maxStalenessMs: 100 });
    await time.advance(10);
    await time.finish(client.put("a", "1"));
    await time.advance(190);
    stores.reconnect();
    await time.finish(slow);
    stores.cutOff(3);
    assert.deepEqual((await get({ maxStalenessMs: 300 })).asked, [3]);
    assert.deepEqual((await get({ maxStalenessMs: 100 })).asked, [3, 1]);
  });

  it("holds on a leader that does not know yet that it was replaced", async () => {
    const { stores, time, get } = await makeZones({});
    await get({ maxStalenessMs: 60_000 });
    stores.cutOff(1);
    await time.advance(5_000);
    await stores.write(["a"], "1");
    await time.advance(101);
    assert.equal((await get({ maxStalenessMs: 60_000 })).result, "0");
    assert.equal((await get({ maxStalenessMs: 100 })).result, "1");
  });

  it("holds for keys that split off while the replica was away", async () => {
    const { stores, time, get } = await makeZones(IN_ZONE_3);
    const bound = { maxStalenessMs: 1_000 };
    await get(bound);
    stores.cutOff(3);
    await stores.split(10, "m", 20, 1);
    await stores.write(["x"], "1");
    await time.advance(1_001);
    stores.reconnect();
    await time.advance(1_000);
    await get(bound);
    assert.equal((await get(bound, "x")).result, "1");
  });
});
