import assert from "node:assert/strict";
import type { Entry, RheaClient } from "@rhea/client";
import { SnapshotStep } from "@rhea/proto";
import { rejection } from "@rhea/testkit";
import { makeSimulation } from "./testing/simulation.js";

type Simulation = Awaited<ReturnType<typeof makeSimulation>>;

const SPLITS = ["b", "c", "d"];
const KEYS = ["a", "b", "c", "d"];
const valuesOf = (entries: readonly Entry[]) => entries.map(({ value }) => String(value));
const keysOf = (entries: readonly Entry[]) => entries.map(({ key }) => String(key));
const numbered = (count: number) =>
  KEYS.flatMap((key) => Array.from({ length: count }, (_, i) => key + String(i).padStart(4, "0")));
const writeAll = (kv: RheaClient, value: string, ttlMs?: number) =>
  KEYS.reduce((txn, key) => txn.put(key, value, { ttlMs }), kv.atomic()).commit();
const countOf = ({ proxy }: Simulation, step: SnapshotStep) =>
  proxy.seen.filter(({ operation }) => operation.read?.snapshot?.step === step).length;
const pass = ({ time }: Simulation, ms: number) => time.advance(ms);

async function filled(keys = KEYS) {
  const sim = await makeSimulation(SPLITS);
  await sim.stores.write(keys, "0");
  await sim.time.finish(sim.client.multiGet(KEYS));
  return sim;
}

/** Requests reach each store at another time, while `write` repeats as fast as it can. */
async function besideWriter<T>(
  sim: Simulation,
  write: (kv: RheaClient, n: number) => Promise<unknown>,
  read: () => Promise<T>,
) {
  sim.proxy.distanceMs.set(1, 5).set(2, 5).set(3, 5);
  sim.proxy.readDelayMs = (storeId) => 10 * storeId;
  const writer = { kv: sim.makeClient(), isOn: true, longestMs: 0, count: 0 };
  const writing = (async () => {
    while (writer.isOn) {
      const startMs = sim.time.nowMs;
      await write(writer.kv, ++writer.count);
      writer.longestMs = Math.max(writer.longestMs, sim.time.nowMs - startMs);
    }
  })();
  const results: T[] = [];
  for (let i = 0; i < 2; i++) results.push(await sim.time.finish(read()));
  writer.isOn = false;
  await sim.time.finish(writing);
  return { results, ...writer };
}

const READS: Record<string, (kv: RheaClient) => Promise<string[]>> = {
  multiGet: async (kv) => (await kv.multiGet(KEYS)).map(String),
  "multiGet from any replica": async (kv) => (await kv.multiGet(KEYS, { readFrom: "any" })).map(String),
  "multiGet of more keys than a request holds": async (kv) =>
    (await kv.multiGet([...KEYS, ...numbered(1_100)])).slice(0, 4).map(String),
  scan: async (kv) => valuesOf(await kv.scan()),
  "reverseScan with a limit": async (kv) => valuesOf(await kv.reverseScan({ limit: 4 })).reverse(),
  iterator: async (kv) => valuesOf(await Array.fromAsync(kv.iterator({ bufSize: 1 }))),
  snapshot: async (kv) => {
    const snapshot = await kv.snapshot();
    const values = [await snapshot.get("a"), ...(await snapshot.multiGet(["b", "c"]))].map(String);
    values.push(...valuesOf(await snapshot.scan({ start: "d" })));
    await snapshot.close();
    return values;
  },
};

describe("an iterator", () => {
  for (const reverse of [false, true])
    it(`shows the instant of its start to a slow loop, reverse: ${reverse}`, async () => {
      const sim = await filled();
      const iterator = sim.client.iterator({ bufSize: 1, reverse });
      await sim.time.finish(iterator.next());
      await sim.time.finish(writeAll(sim.client, "1"));
      await sim.time.finish(sim.client.deleteAll(["b", "c"]));
      await pass(sim, 70_000);
      assert.deepEqual(valuesOf(await sim.time.finish(Array.fromAsync(iterator))), ["0", "0", "0"]);
    });

  it("pins nothing if one page has all that it needs, or if it opts out", async () => {
    const sim = await filled();
    for (const options of [{ prefix: "b" }, { limit: 1 }, { consistent: false }, { readOnlySafe: false }]) {
      await sim.time.finish(sim.client.iterator(options).next());
      assert.equal(sim.stores.pins, 0);
    }
  });

  it("releases its pins when its loop ends early, and after its last page", async () => {
    const sim = await filled();
    const [left, read] = [sim.client.iterator(), sim.client.iterator({ start: "c" })];
    await sim.time.finish(left.next());
    assert.ok(sim.stores.pins > 0);
    await sim.time.finish(left.return());
    await sim.time.finish(read.next());
    await pass(sim, 100);
    assert.equal(sim.stores.pins, 0);
  });
});

describe("a read of several regions", () => {
  for (const [name, read] of Object.entries(READS)) {
    it(`sees whole transactions, without making the writer wait for its slow client (${name}) @slow`, async () => {
      const sim = await filled();
      const write = (kv: RheaClient, n: number) => writeAll(kv, String(n));
      const { results, longestMs } = await besideWriter(sim, write, () => read(sim.client));
      for (const values of results) assert.deepEqual(values, Array(4).fill(values[0]));
      assert.ok(countOf(sim, SnapshotStep.SNAPSHOT_CUT) > 0);
      assert.ok(longestMs < 15, `a write took ${longestMs} ms`);
      await pass(sim, 100);
      assert.equal(sim.stores.pins, 0);
    });
  }

  it("sees plain writes in their order, unless it opts out @slow", async () => {
    const sim = await filled();
    const write = (kv: RheaClient, n: number) => kv.put("a", String(n)).then(() => kv.put("c", String(n)));
    for (const consistent of [undefined, false]) {
      await sim.stores.write(KEYS, "0");
      const { results } = await besideWriter(sim, write, () => sim.client.multiGet(["a", "c"], { consistent }));
      assert.equal(
        results.every(([a, c]) => [0, 1].includes(Number(a) - Number(c))),
        consistent === undefined,
      );
    }
  });

  it("takes no lock for writes to other keys of its regions @slow", async () => {
    const sim = await filled();
    await besideWriter(
      sim,
      (kv) => kv.put("a0", "other"),
      () => sim.client.multiGet(KEYS),
    );
    assert.equal(countOf(sim, SnapshotStep.SNAPSHOT_CUT), 0);
  });

  it("is shared by concurrent callers, none of which misses a write from before its call", async () => {
    const sim = await filled();
    const { client, proxy, time } = sim;
    proxy.responseDelayMs = 10;
    proxy.seen.length = 0;
    await time.finish(Promise.all(KEYS.map(() => client.multiGet(KEYS))));
    assert.equal(proxy.seen.length, 8);
    for (const delayMs of [5, 15]) {
      const first = client.multiGet(KEYS);
      await pass(sim, delayMs);
      await sim.stores.write(["a"], String(delayMs));
      const [, [value]] = await time.finish(Promise.all([first, client.multiGet(KEYS)]));
      assert.equal(Number(value), delayMs);
    }
  });

  it("goes on for the other callers when one is cancelled", async () => {
    const { client, time } = await filled();
    const controller = new AbortController();
    const reads = [controller.signal, undefined, controller.signal].map((signal) => client.multiGet(KEYS, { signal }));
    controller.abort();
    const outcomes = await time.finish(Promise.allSettled(reads));
    assert.deepEqual(
      outcomes.map(({ status }) => status),
      ["rejected", "fulfilled", "rejected"],
    );
  });

  it("shares its locks and pins with identical ones, until the last has ended @slow", async () => {
    const sim = await filled();
    const write = (kv: RheaClient, n: number) => kv.put("a", String(n));
    const { results } = await besideWriter(sim, write, async () => {
      const [first, second] = await Promise.all([sim.client.snapshot(), sim.client.snapshot()]);
      await first.close();
      const seen = [sim.stores.pins, (await second.scan()).length];
      await second.close();
      return [...seen, sim.stores.pins];
    });
    assert.deepEqual(results[0], [4, 4, 0]);
    assert.deepEqual(results[1], [4, 4, 0]);
  });

  it("writes no log entry", async () => {
    const sim = await filled();
    const before = sim.stores.appliedIndexes;
    for (const read of Object.values(READS))
      assert.deepEqual(await sim.time.finish(read(sim.client)), ["0", "0", "0", "0"]);
    assert.deepEqual(sim.stores.appliedIndexes, before);
  });

  it("does not depend on regions beyond its limit @slow", async () => {
    const sim = await filled();
    sim.proxy.intercept = ({ regionId }) => (regionId > 11 ? "drop" : "serve");
    const { results } = await besideWriter(
      sim,
      (kv) => kv.put("a", "1"),
      () => sim.client.scan({ limit: 2 }),
    );
    assert.deepEqual(results.map(keysOf), Array(2).fill(["a", "b"]));
  });

  it("passes keys that have just expired together in one page, however small its limit @slow", async () => {
    const sim = await filled(["az"]);
    const entries = numbered(50).map((key) => ({ key, value: "t" }));
    await sim.time.finish(sim.client.putAll(entries, { ttlMs: 1_000 }));
    await pass(sim, 1_100);
    const before = countOf(sim, SnapshotStep.SNAPSHOT_READ);
    assert.deepEqual(keysOf(await sim.time.finish(sim.client.scan({ limit: 1 }))), ["az"]);
    assert.equal(countOf(sim, SnapshotStep.SNAPSHOT_READ) - before, 1);
  });

  it("keeps to its limit among keys that have expired only in their own region @slow", async () => {
    const sim = await filled([]);
    const { client, time } = sim;
    sim.stores.delayResolves(300);
    await time.finish(
      ["b", "d1", "d2"].reduce((txn, key) => txn.put(key, "t", { ttlMs: 3_000 }), client.atomic()).commit(),
    );
    await pass(sim, 3_050);
    assert.equal(await time.finish(client.get("d1")), undefined);
    const snapshot = await time.finish(client.snapshot());
    assert.deepEqual(keysOf(await time.finish(snapshot.scan({ limit: 2 }))), ["b", "d1"]);
    assert.deepEqual(keysOf(await time.finish(Array.fromAsync(snapshot.iterator({ limit: 2 })))), ["b", "d1"]);
  });

  it("refuses to be both consistent and stale", async () => {
    const { client } = await makeSimulation();
    assert.match((await rejection(client.scan({ consistent: true, maxStalenessMs: 5 }))).message, /only one of them/);
  });

  for (const name of ["multiGet", "scan", "snapshot"]) {
    it(`sees keys with one TTL expire together, though one region got them late (${name}) @slow`, async () => {
      const sim = await filled();
      sim.stores.delayResolves(300);
      await sim.time.finish(writeAll(sim.client, "t", 3_000));
      const counts = new Set<number>();
      while (!counts.has(0)) {
        counts.add((await sim.time.finish(READS[name]!(sim.client))).filter((value) => value === "t").length);
        await pass(sim, 200);
      }
      assert.deepEqual([...counts], [4, 0]);
    });
  }
});

describe("a cache of keys with one TTL", () => {
  it("drops them together, whether it listed or watched them, but keeps one that was written again @slow", async () => {
    const sim = await filled();
    const { client, time } = sim;
    const watched = await time.finish(client.cache({ prefix: "" }));
    sim.stores.delayResolves(300);
    await time.finish(writeAll(client, "t", 3_000));
    const listed = await time.finish(client.cache({ prefix: "" }));
    await time.finish(client.put("c", "again", { ttlMs: 60_000 }));
    const sizes = new Set<number>();
    await time.until(
      "the expiry",
      () => sizes.add(watched.size).add(listed.size).has(1) && watched.size === listed.size,
    );
    assert.deepEqual([[...sizes], keysOf(watched.entries()), keysOf(listed.entries())], [[4, 1], ["c"], ["c"]]);
  });
});

describe("a snapshot", () => {
  it("keeps its state through writes, splits and leader changes, for longer than a pin's lease @slow", async () => {
    const keys = numbered(120);
    const sim = await filled(keys);
    const { client, stores, time } = sim;
    const snapshot = await time.finish(client.snapshot());
    await time.finish(client.deleteRange({ start: "b", all: true }));
    await stores.write(["a0001", "new"], "1");
    await stores.split(10, "a0050", 20, 2);
    await stores.elect(11, 3);
    await pass(sim, 70_000);
    assert.deepEqual(keysOf(await time.finish(snapshot.scan())), keys);
    assert.deepEqual(
      keysOf(await time.finish(Array.fromAsync(snapshot.iterator({ reverse: true })))),
      keys.toReversed(),
    );
    assert.deepEqual((await time.finish(snapshot.multiGet(["a0001", "new"]))).map(String), ["0", "undefined"]);
  });

  it("outlives a store while that store's keys are unchanged, and says so once they change @slow", async () => {
    const { client, stores, proxy, time } = await filled();
    const snapshot = await time.finish(client.snapshot());
    await stores.elect(11, 1);
    proxy.kill(2);
    assert.deepEqual(keysOf(await time.finish(snapshot.scan())), KEYS);
    await stores.write(["b"], "1");
    assert.match((await time.finish(rejection(snapshot.get("b")))).message, /store 2 has lost.*take a new snapshot/);
    await proxy.start(2);
    assert.equal(String(await time.finish(snapshot.get("b"))), "0");
  });

  it("frees the stores when it is too old, or its client is gone @slow", async () => {
    const sim = await filled();
    const old = await sim.time.finish(sim.client.snapshot({ maxAgeMs: 500 }));
    await sim.time.finish(sim.client.snapshot());
    await pass(sim, 600);
    const { code, message } = await rejection(old.get("a"));
    assert.deepEqual([code, message.includes("maxAgeMs of 500"), sim.stores.pins], ["SNAPSHOT_EXPIRED", true, 4]);
    await sim.client.close();
    assert.equal(sim.timers.size, 0);
    await pass(sim, 61_000);
    assert.equal(sim.stores.pins, 0);
  });

  it("refuses keys outside its range, and options that it cannot honour", async () => {
    const { client, time } = await filled();
    const snapshot = await time.finish(client.snapshot({ start: "b", end: "d" }));
    assert.deepEqual(keysOf(await time.finish(snapshot.reverseScan())), ["c", "b"]);
    for (const read of [
      () => snapshot.get("d"),
      () => snapshot.scan({ prefix: "a" }),
      () => snapshot.scan({ start: "x" }),
    ])
      assert.match((await rejection(read())).message, /not within the snapshot, which has the keys from "b" up to "d"/);
    assert.match(
      (await rejection(snapshot.get("b", { readFrom: "any" } as object))).message,
      /readFrom is not supported/,
    );
    assert.throws(() => snapshot.position, /forWatch: true/);
  });

  it("is where a watch can start", async () => {
    const { client, stores, time } = await filled();
    const snapshot = await time.finish(client.snapshot({ forWatch: true }));
    await stores.write(["c"], "1");
    const watch = await time.finish(client.watch({ from: snapshot.position }));
    const first = await time.finish(watch[Symbol.asyncIterator]().next());
    assert.ok(first.done !== true);
    assert.deepEqual([first.value.key, first.value.value].map(String), ["c", "1"]);
  });
});
