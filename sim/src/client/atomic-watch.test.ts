import assert from "node:assert/strict";
import { CompactedError, type AtomicWatch, type WatchEvent, type WatchOptions } from "@rhea/client";
import { rejection } from "@rhea/testkit";
import { makeSimulation } from "./testing/simulation.js";

const show = ({ key, value }: WatchEvent): string => `${String(key)}${String(value ?? "-")}`;

async function start(...how: Parameters<typeof makeSimulation>) {
  const sim = await makeSimulation(...how);
  const run = <T>(call: Promise<T>): Promise<T> => sim.time.finish(call);
  const watch = (options: WatchOptions = {}) => run(sim.client.watch({ prefix: "", ...options, atomic: true }));
  const write = (value: number) => run(sim.client.atomic().put("a", `${value}`).put("z", `${value}`).commit());
  const next = async <T>(items: AsyncIterable<T>) => (await run(items[Symbol.asyncIterator]().next())).value as T;
  const batch = async (from: AtomicWatch) => (await next(from.batches())).map(show).join(" ");
  return { ...sim, run, watch, write, next, batch };
}

describe("an atomic watch @slow", () => {
  it("ends one transaction before the next, also those from before a split", async () => {
    const { client, stores, run, watch, write, batch } = await start();
    const all = await watch();
    await write(1);
    await run(client.deleteRange("a", "zz"));
    await write(2);
    await stores.split(10, "m", 20, 2);
    await write(3);
    await write(4);
    assert.equal(await batch(all), "a1 z1 a- z- a2 z2 a3 z3 a4 z4");
    await stores.elect(20, 3);
    await write(5);
    assert.equal(await batch(all), "a5 z5");
  });

  it("resumes at the end of the last whole batch", async () => {
    const { watch, write, next, batch } = await start(["m"]);
    const first = await watch();
    await write(1);
    await next(first);
    const halfway = first.position;
    await next(first);
    await write(2);
    assert.equal(await batch(await watch({ from: halfway })), "a1 z1 a2 z2");
    assert.equal(await batch(await watch({ from: first.position })), "a2 z2");
    assert.throws(() => first.batches()[Symbol.asyncIterator](), /not both/);
  });

  it("is the default, so that no batch has a write without an earlier one of another region", async () => {
    const { client, run, batch } = await start(["m"]);
    const all = await run(client.watch({ prefix: "" }));
    for (const value of ["1", "2"]) for (const key of ["z", "a"]) await run(client.put(key, value));
    assert.deepEqual((await batch(all)).split(" ").sort(), ["a1", "a2", "z1", "z2"]);
  });

  it("resumes after each single event by default", async () => {
    const { client, run, write, next } = await start(["m"]);
    let watch = await run(client.watch({ prefix: "" }));
    await write(1);
    await run(client.put("b", "2"));
    await write(3);
    const seen: string[] = [];
    for (let left = 5; left > 0; left--) {
      seen.push(show(await next(watch)));
      watch.close();
      watch = await run(client.watch({ from: watch.position }));
    }
    assert.deepEqual(seen.sort(), ["a1", "a3", "b2", "z1", "z3"]);
  });

  it("needs one request per batch in one region", async () => {
    const { proxy, watch, write, batch } = await start();
    const all = await watch();
    await write(1);
    proxy.seen.length = 0;
    assert.deepEqual([await batch(all), proxy.seen.length], ["a1 z1", 1]);
  });

  it("paces its cuts, and keeps one poll on an idle region", async () => {
    const { stores, proxy, time, watch } = await start(["m"]);
    const all = await watch();
    const sizes: number[] = [];
    void (async () => {
      for await (const { length } of all.batches()) sizes.push(length);
    })();
    for (let n = 0; n < 40; n++) await stores.write(["a"]).then(() => time.advance(5));
    await time.advance(100);
    assert.equal(
      sizes.reduce((a, b) => a + b),
      40,
    );
    assert.ok(sizes.length <= 6, String(sizes));
    const polls = proxy.seen.filter(({ operation }) => (operation.read?.changes?.waitMs ?? 0) > 0);
    assert.equal(polls.filter(({ regionId }) => regionId === 11).length, 1);
  });

  it("refuses a batch over its limit, and resumes with a higher one", async () => {
    const { client, run, watch, next } = await start();
    const small = await watch({ maxBatchBytes: 1 << 20 });
    await run(client.putAll(["a", "b", "c"].map((key) => ({ key, value: Buffer.alloc(600_000) }))));
    assert.equal((await rejection(next(small))).code, "BATCH_TOO_LARGE");
    assert.equal((await next((await watch({ from: small.position })).batches())).length, 3);
  });

  it("reports that its changes are gone", async () => {
    const { watch, write, batch, time } = await start(["m"], {}, 3, { limits: { changelogMs: 1_000 } });
    const slow = await watch();
    await write(1);
    await time.advance(14_000);
    assert.ok((await rejection(batch(slow))) instanceof CompactedError);
  });

  it("gives previous values, and versions that comparisons of whole events do not see", async () => {
    const { client, run, watch, write, next } = await start(["m"]);
    await write(1);
    const watches = [await watch({ previous: true }), await run(client.watch({ key: "a", previous: true }))];
    await write(2);
    for (const one of watches) {
      const event = await next(one);
      assert.deepEqual([String(event.previous), event.version], ["1", (await run(client.getEntry("a")))?.version]);
      assert.deepEqual(Object.keys(event), ["kind", "key", "revision", "previous", "value"]);
    }
  });

  it("marks progress, and leaves nothing running when it is closed or cancelled", async () => {
    const { client, time, timers, run, watch } = await start(["m"]);
    const stop = new AbortController();
    let marks = 0;
    const closed = await watch({ progressMs: 100, onProgress: () => marks++ });
    const waiting = closed[Symbol.asyncIterator]().next();
    const cancelled = rejection((await watch({ signal: stop.signal }))[Symbol.asyncIterator]().next());
    await time.advance(550);
    closed.close();
    stop.abort();
    assert.deepEqual([marks, (await run(waiting)).done, (await run(cancelled)).code], [5, true, "CANCELLED"]);
    await time.advance(100);
    assert.deepEqual([client.stats().outstanding, timers.size], [0, 0]);
  });
});
