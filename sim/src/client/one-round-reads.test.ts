import assert from "node:assert/strict";
import { TERM_QUERY_LEVEL } from "@rhea/proto";
import { makeSimulation } from "./testing/simulation.js";

const TRIP_MS = 10;

/** Store 1 leads region 10, which holds "0" at "a". Store 3 is a little nearer to the client than store 2. */
async function makeReader({ splitKeys = [] as string[], count = 3, level = TERM_QUERY_LEVEL } = {}) {
  const sim = await makeSimulation(splitKeys, {}, count);
  const { client, proxy, time, stores } = sim;
  proxy.featureLevel = level;
  for (const storeId of stores.ids) proxy.distanceMs.set(storeId, storeId === 3 ? TRIP_MS - 1 : TRIP_MS);
  await time.finish(client.put("a", "0"));
  /** For each request, whether it skipped ReadIndex; and the stores that were asked about a region. */
  const watch = async <T>(call: () => Promise<T>) => {
    const [seen, queried, startMs] = [proxy.seen.length, proxy.termQueries.length, time.nowMs];
    const result = await time.finish(call());
    const queries = proxy.termQueries.slice(queried).filter(({ regionIds }) => regionIds.length > 0);
    const skipped = proxy.seen.slice(seen).map(({ operation }) => operation.confirmsLeadership);
    return { result, skipped, asked: queries.map(({ storeId }) => storeId), tookMs: time.nowMs - startMs };
  };
  const get = (key = "a") => watch(async () => String(await client.get(key)));
  const gets = async (times: number, key = "a") => {
    const all = [];
    while (all.length < times) all.push(await get(key));
    return all;
  };
  await gets(4);
  return { ...sim, watch, get, gets };
}

describe("a read of one round trip @slow", () => {
  it("is the default for gets, multiGet and scans, and asks only the fastest follower", async () => {
    const { client, watch } = await makeReader();
    const reads: (() => Promise<unknown>)[] = [
      () => client.get("a"),
      () => client.getEntry("a"),
      () => client.containsKey("a"),
      () => client.ttl("a"),
      () => client.multiGet(["a", "b"]),
      () => client.scan(),
      () => client.reverseScan(),
      () => client.scanPage(),
      () => client.scanPage({ limit: 1, forTransaction: true }),
    ];
    for (const read of reads) {
      const { skipped, asked, tookMs } = await watch(read);
      assert.deepEqual({ skipped, asked, tookMs }, { skipped: [true], asked: [3], tookMs: TRIP_MS });
    }
  });

  it("serves the first keys of a longer list, unless the caller may return for more", async () => {
    const { client, stores, watch } = await makeReader();
    await stores.write(["b", "c"], "0");
    const last = await watch(() => client.scanPage({ remaining: 2 }));
    assert.deepEqual([last.result.entries.length, last.result.cursor, last.tookMs], [2, undefined, TRIP_MS]);
    const first = await watch(() => client.scanPage({ limit: 2 }));
    assert.deepEqual([first.result.entries.length, typeof first.result.cursor, stores.pins], [2, "string", 1]);
  });

  it("is not used by reads that may be stale or that prefer a replica", async () => {
    const { client, watch } = await makeReader();
    for (const how of [{ readOnlySafe: false }, { maxStalenessMs: 100 }, { readFrom: "nearest" }] as const) {
      const { skipped, asked } = await watch(() => client.get("a", how));
      assert.deepEqual({ skipped, asked }, { skipped: [false], asked: [] });
    }
  });

  it("is not used before all stores can answer a term query", async () => {
    const { proxy, gets } = await makeReader({ level: TERM_QUERY_LEVEL - 1 });
    for (const { skipped } of await gets(5)) assert.deepEqual(skipped, [false]);
    assert.deepEqual(proxy.termQueries, []);
  });

  it("shares a query with the reads of its batch, but never with a read that begins after the query has left", async () => {
    const { client, proxy, time, watch } = await makeReader();
    proxy.allowsPacks = true;
    const together = await watch(() => Promise.all([client.get("a"), client.get("b"), client.scan()]));
    assert.deepEqual([together.skipped, together.asked], [[true, true], [3]]);
    const later = () => new Promise((resolve) => time.plan(1, () => resolve(client.get("a"))));
    assert.deepEqual((await watch(() => Promise.all([client.get("a"), later()]))).asked, [3, 3]);
  });

  for (const fault of ["slow", "hung", "dead"] as const)
    it(`delays at most one read for a follower that is ${fault}, and goes on with the other`, async () => {
      const { proxy, gets } = await makeReader();
      if (fault === "slow") proxy.distanceMs.set(3, 200);
      else if (fault === "hung") proxy.hung.add(3);
      else proxy.kill(3);
      const [first, ...rest] = await gets(100);
      assert.ok(first !== undefined && first.tookMs <= 5 * TRIP_MS, `the first took ${first?.tookMs} ms`);
      for (const read of rest) assert.deepEqual(read, { result: "0", skipped: [true], asked: [2], tookMs: TRIP_MS });
    });

  it("gives way to ReadIndex while no follower is as fast, and returns when one is", async () => {
    const { proxy, gets } = await makeReader();
    for (const storeId of [2, 3]) proxy.distanceMs.set(storeId, 2 * TRIP_MS);
    await gets(30);
    for (const { skipped, tookMs } of await gets(20)) assert.deepEqual([skipped, tookMs], [[false], TRIP_MS]);
    proxy.distanceMs.set(2, TRIP_MS);
    assert.deepEqual((await gets(60)).at(-1)?.asked, [2]);
  });

  it("gives way to ReadIndex while many clients share the leader's rounds, and returns when they have gone", async () => {
    const { makeClient, watch, gets } = await makeReader();
    const clients = Array.from({ length: 8 }, makeClient);
    const together = () => watch(() => Promise.all(clients.map((client) => client.get("a"))));
    for (let round = 0; round < 10; round++) await together();
    assert.deepEqual((await together()).asked, []);
    assert.deepEqual((await gets(12)).at(-1)?.asked, [3]);
  });

  it("falls back once if its follower is no voter any more, and then asks one that is", async () => {
    const { stores, get, gets } = await makeReader({ count: 4 });
    stores.cutOff(3);
    await stores.move(10, [1, 2, 4]);
    const { result, skipped, asked } = await get();
    assert.deepEqual({ result, skipped, asked }, { result: "0", skipped: [true, false], asked: [3] });
    for (const read of await gets(20)) assert.ok(read.skipped.length === 1 && !read.asked.includes(3));
  });

  it("needs as many followers as the leader's voters require, whatever the route says", async () => {
    const { stores, get, gets } = await makeReader({ count: 5 });
    await stores.move(10, [1, 2, 3, 4, 5]);
    assert.deepEqual((await get()).skipped, [true, false]);
    const last = (await gets(10)).at(-1);
    assert.deepEqual([last?.skipped, last?.asked.length], [[true], 2]);
  });

  it("begins once a region has grown from the one replica that its route named", async () => {
    const { stores, makeClient, watch } = await makeReader({ count: 5 });
    await stores.move(10, [1]);
    const client = makeClient();
    const get = () => watch(() => client.get("a"));
    await get();
    await stores.move(10, [1, 4, 5]);
    for (let read = 0; read < 10; read++) await get();
    assert.deepEqual((await get()).skipped, [true]);
  });

  it("ends with its client, and leaves no timer", async () => {
    const { client, proxy, time, timers } = await makeReader();
    proxy.hung.add(3);
    const read = assert.rejects(client.get("a"), { code: "SHUTTING_DOWN" });
    await time.advance(TRIP_MS + 1);
    await time.finish(Promise.all([client.close(), read]));
    assert.equal(timers.size, 0);
  });
});
