import assert from "node:assert/strict";
import { LIMITS } from "@rhea/proto";
import { rejection } from "@rhea/testkit";
import { makeSimulation } from "./testing/simulation.js";

async function start(splitKeys: readonly string[] = []) {
  const sim = await makeSimulation(splitKeys);
  const run = <T>(call: Promise<T>): Promise<T> => sim.time.finish(call);
  return { ...sim, run, text: async (key: string) => (await run(sim.client.get(key)))?.toString() };
}

describe("a TTL", () => {
  it("goes with every write, and ends to the millisecond", async () => {
    const { client, time, run } = await start(["m"]);
    const ttl = { ttlMs: 500 };
    await run(client.put("a", "1", ttl));
    await run(client.putIfAbsent("b", "1", ttl));
    await run(client.getAndPut("c", "1", ttl));
    await run(client.compareAndPut("d", undefined, "1", ttl));
    await run(client.merge("e", "1", ttl));
    await run(
      client.putAll(
        [
          { key: "f", value: "1" },
          { key: "n", value: "1" },
        ],
        ttl,
      ),
    );
    await run(client.compareAndPutAll([{ key: "o", update: "1" }], ttl));
    await run(
      client.compareAndPutAll(
        [
          { key: "g", update: "1" },
          { key: "p", update: "1" },
        ],
        { ...ttl, perRegion: true },
      ),
    );
    await run(
      client.batch(
        [
          { type: "put", key: "q", value: "1" },
          { type: "merge", key: "y", value: "1", ttlMs: 900 },
        ],
        ttl,
      ),
    );
    await run(client.put("z", "1"));
    await time.advance(499);
    const left = async () =>
      (await run(client.scan())).map(({ key, ttlMs }) => `${String(key)}${ttlMs ?? ""}`).join(" ");
    assert.equal(await left(), "a1 b1 c1 d1 e1 f1 g1 n1 o1 p1 q1 y401 z");
    await time.advance(1);
    assert.equal(await left(), "y400 z");
    assert.deepEqual(await run(Promise.all(["a", "y", "z"].map((key) => client.ttl(key)))), [undefined, 400, Infinity]);
  });

  it("is cleared by a write without one, but kept by a merge", async () => {
    const { client, time, run, text } = await start();
    for (const key of ["a", "b", "c"]) await run(client.put(key, "1", { ttlMs: 500 }));
    await time.advance(100);
    await run(client.put("a", "2"));
    await run(Promise.all([client.merge("b", "2"), client.merge("b", "2")]));
    await run(client.merge("c", "2", { ttlMs: 700 }));
    assert.deepEqual(await run(Promise.all(["a", "b", "c"].map((key) => client.ttl(key)))), [Infinity, 400, 700]);
    await time.advance(400);
    await run(client.merge("b", "3"));
    assert.deepEqual([await text("b"), await run(client.ttl("b"))], ["3", Infinity]);
  });

  it("is refused before anything is sent unless it is a whole number within the limit", async () => {
    const { client, proxy } = await start();
    for (const ttlMs of [0, -1, 1.5, NaN, -Infinity, LIMITS.ttlMs + 1]) {
      await assert.rejects(client.put("k", "v", { ttlMs }), { code: "INVALID_ARGUMENT" });
      await assert.rejects(client.putAll([{ key: "k", value: "v" }], { ttlMs }), { code: "INVALID_ARGUMENT" });
    }
    assert.equal(proxy.lookups, 0);
  });

  it("lets scans go on in both directions over pages of nothing but expired keys @slow", async () => {
    const { client, time, run } = await start();
    const value = Buffer.alloc(300_000);
    await run(
      client.putAll(
        Array.from("bcdefghijklopqrstuvw", (key) => ({ key, value })),
        { ttlMs: 1 },
      ),
    );
    await run(client.putAll(["a", "m", "z"].map((key) => ({ key, value: "1" }))));
    await time.advance(1);
    for (const [scan, keys] of [
      ["scan", "a,m,z"],
      ["reverseScan", "z,m,a"],
    ] as const) {
      const before = client.stats().operations;
      assert.equal((await run(client[scan]())).map(({ key }) => String(key)).join(), keys);
      assert.ok(client.stats().operations - before >= 5, "pages are bounded");
    }
  });
});

describe("merge", () => {
  it("appends with a comma, and refuses to pass the limit of values @slow", async () => {
    const { client, run, text } = await start();
    for (const value of ["aa", "bb", ""]) await run(client.merge("k", value));
    assert.equal(await text("k"), "aa,bb,");
    const { code, details } = await rejection(run(client.merge("k", Buffer.alloc(LIMITS.valueBytes - 6))));
    assert.deepEqual([code, details.maybeApplied === true, await text("k")], ["VALUE_TOO_LARGE", false, "aa,bb,"]);
    await run(client.merge("k", Buffer.alloc(LIMITS.valueBytes - 7)));
  });
});

describe("compareAndPutAll", () => {
  it("deletes and writes all or nothing, and takes no missing update for a deletion", async () => {
    const { client, run, stores } = await start();
    await stores.write(["a", "b"]);
    const move = (expect: string) =>
      client.compareAndPutAll([
        { key: "a", expect: "v", delete: true },
        { key: "b", expect, update: "" },
      ]);
    assert.deepEqual([await run(move("other")), await stores.data()], [false, { a: "v", b: "v" }]);
    assert.deepEqual([await run(move("v")), await stores.data()], [true, { b: "" }]);
    await assert.rejects(client.compareAndPutAll([{ key: "b", expect: "" } as never]), { code: "INVALID_ARGUMENT" });
  });
});
