import assert from "node:assert/strict";
import * as fc from "fast-check";
import { PartialWriteError } from "@rhea/client";
import { LIMITS } from "@rhea/proto";
import { rejection } from "@rhea/testkit";
import { wireError } from "./testing/fault-proxy.js";
import { makeSimulation } from "./testing/simulation.js";

const entriesOf = (length: number, prefix = "k") =>
  Array.from({ length }, (_, i) => ({ key: `${prefix}${i}`, value: "v" }));

describe("a list that does not fit into one command", () => {
  it("is written and deleted whole, and the last entry of a key wins @slow", async () => {
    const { client, time } = await makeSimulation(["m"]);
    const entries = [...entriesOf(LIMITS.writtenKeys + 1), ...entriesOf(2, "x"), { key: "k0", value: "last" }];
    await time.finish(client.putAll(entries));
    const found = await time.finish(client.scan());
    assert.deepEqual([found.length, String(found[0]?.value)], [entries.length - 1, "last"]);
    await time.finish(client.deleteAll(entries.map(({ key }) => key)));
    assert.deepEqual(await time.finish(client.scan()), []);
  });

  it("is split by size @slow", async () => {
    const { client, stores, time } = await makeSimulation();
    await time.finish(client.putAll(["a", "b"].map((key) => ({ key, value: Buffer.alloc(5 << 20) }))));
    assert.deepEqual(await stores.keys(), ["a", "b"]);
  });

  it("stays one command for each region whose part fits @slow", async () => {
    const { client, proxy, time } = await makeSimulation(["m"]);
    await time.finish(client.putAll([...entriesOf(9_000), ...entriesOf(9_000, "x")]));
    assert.deepEqual(
      proxy.seen.map(({ regionId }) => regionId),
      [10, 11],
    );
  });

  it("gives each key the value and TTL of its last entry, or the call's TTL, over retries and a split @slow", async () => {
    const entry = fc.record({
      key: fc.constantFrom("a", "b", "h", "x"),
      ttlMs: fc.constantFrom(undefined, 1e6, 2e6, Infinity),
    });
    const property = fc.property(
      fc.array(entry, { maxLength: 20 }),
      fc.array(fc.boolean()),
      fc.constantFrom(undefined, undefined, 3e6),
      async (list, drops, callTtlMs) => {
        const { client, proxy, stores, time } = await makeSimulation(["m"], { maxOutstanding: 8 });
        await time.finish(client.ready());
        await stores.split(10, "g", 30, 1);
        let attempts = 0;
        proxy.intercept = () => (drops[attempts++] === true ? wireError("PROPOSAL_DROPPED") : "serve");
        const entries = list.map((one, i) => ({ ...one, value: `${i}` }));
        await time.finish(client.putAll(entries, { ttlMs: callTtlMs }));
        proxy.intercept = () => "serve";
        const found = await time.finish(client.scan());
        assert.deepEqual(
          new Map(
            found.map(({ key, value, ttlMs = Infinity }) => [String(key), [String(value), Math.round(ttlMs / 1e6)]]),
          ),
          new Map(entries.map(({ key, value, ttlMs = Infinity }) => [key, [value, (callTtlMs ?? ttlMs) / 1e6]])),
        );
      },
    );
    await fc.assert(property, { numRuns: 20 });
  });

  it("keeps the TTLs of scanned entries, also more of them than the client has capacity for", async () => {
    const { client, time } = await makeSimulation([], { maxOutstanding: 4 });
    for (const [i, { key }] of entriesOf(12).entries())
      await time.finish(client.put(key, "v", i === 0 ? {} : { ttlMs: i * 1_000 }));
    const before = await time.finish(client.scan());
    await time.finish(client.putAll(before));
    assert.deepEqual(await time.finish(client.scan()), before);
  });

  it("is cancelled by its signal", async () => {
    const { client, proxy, time } = await makeSimulation();
    proxy.intercept = () => "drop";
    const stop = new AbortController();
    time.plan(100, () => stop.abort());
    const entries = entriesOf(20).map((entry, i) => ({ ...entry, ttlMs: 1 + i }));
    await assert.rejects(time.finish(client.putAll(entries, { signal: stop.signal })), { code: "CANCELLED" });
    assert.equal(client.stats().outstanding, 0);
  });

  it("stops at a batch that times out, and reports every entry", async () => {
    const { client, proxy, time } = await makeSimulation();
    let commands = 0;
    proxy.intercept = () => (commands++ === 0 ? "serve" : "drop");
    const entries = [1e6, 2e6, 3e6].map((ttlMs) => ({ key: "k", value: "v", ttlMs }));
    const startMs = time.nowMs;
    const error = await time.finish(rejection(client.putAll(entries, { timeoutMs: 300 })));
    assert.ok(error instanceof PartialWriteError);
    const { applied, unknown, notApplied } = error.outcome;
    assert.deepEqual(
      [applied, unknown, notApplied].map((list) => list.map(({ index }) => index)),
      [[0], [1], [2]],
    );
    assert.equal(error.code, "DEADLINE_EXCEEDED");
    assert.ok(time.nowMs - startMs < 600);
  });
});

describe("compareAndPutAll", () => {
  it("is atomic up to the list limit, and refuses more @slow", async () => {
    const { client, time } = await makeSimulation();
    const entries = entriesOf(LIMITS.writtenKeys);
    await time.finish(client.putAll(entries));
    const swaps = entries.map(({ key }) => ({ key, expect: "v", update: "w" }));
    const absent = { key: "z", expect: "v", update: "w" };
    await assert.rejects(time.finish(client.compareAndPutAll([...swaps, absent])), { code: "BATCH_TOO_LARGE" });
    assert.equal(await time.finish(client.compareAndPutAll([...swaps.slice(1), absent])), false);
    assert.equal(await time.finish(client.compareAndPutAll(swaps)), true);
  });

  it("takes the TTL on which its entries agree", async () => {
    const { client, time } = await makeSimulation();
    const entry = { key: "a", update: "1", ttlMs: 500 };
    await assert.rejects(client.compareAndPutAll([entry, { key: "b", update: "1" }]), /differ in ttlMs/);
    await time.finish(client.compareAndPutAll([entry, { key: "b", delete: true }]));
    assert.equal(await time.finish(client.ttl("a")), 500);
  });
});
