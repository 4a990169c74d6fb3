import assert from "node:assert/strict";
import { CompactedError, type Watch, type WatchEvent, type WatchOptions } from "@rhea/client";
import { rejection } from "@rhea/testkit";
import { makeSimulation } from "./testing/simulation.js";

function show({ kind, key, value, previous, isPreviousOmitted }: WatchEvent): string {
  const was = isPreviousOmitted === true ? "?" : previous?.toString();
  return `${kind} ${String(key)}${value === undefined ? "" : `=${String(value)}`}${was === undefined ? "" : ` was ${was}`}`;
}

async function start(...how: Parameters<typeof makeSimulation>) {
  const sim = await makeSimulation(...how);
  const run = <T>(call: Promise<T>): Promise<T> => sim.time.finish(call);
  const watch = (options: WatchOptions) => run(sim.client.watch(options));
  const next = (from: Watch) => run(from[Symbol.asyncIterator]().next());
  const take = async (from: Watch, count: number): Promise<string[]> => {
    const shown: string[] = [];
    while (shown.length < count) shown.push(show((await next(from)).value as WatchEvent));
    return shown;
  };
  /** Fills up as the events come. */
  const follow = (from: Watch): string[] => {
    const shown: string[] = [];
    void (async () => {
      for await (const event of from) shown.push(show(event));
    })();
    return shown;
  };
  return { ...sim, run, watch, next, take, follow };
}

/** Only the events of one key have an order. */
const byKey = (shown: readonly string[]): string[] =>
  shown.toSorted((a, b) => a.charCodeAt(a.indexOf(" ") + 1) - b.charCodeAt(b.indexOf(" ") + 1));
const entries = (keys: readonly string[], value: string | Buffer = "v") => keys.map((key) => ({ key, value }));
const numbered = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, i) => prefix + String(i).padStart(5, "0"));

describe("a watch", () => {
  it("reports each change of its keys at once, with what it replaced, and nothing else", async () => {
    const { client, run, watch, follow, time } = await start();
    await run(client.put("a/0", "old"));
    const seen = follow(await watch({ prefix: "a/", previous: true }));
    const steps: [() => Promise<unknown>, ...string[]][] = [
      [() => client.put("a/0", "1"), "put a/0=1 was old"],
      [() => client.put("a0", "outside")],
      [() => client.putIfAbsent("a/0", "no")],
      [() => client.merge("a/0", "2"), "put a/0=1,2 was 1"],
      [() => client.getAndPut("a/1", ""), "put a/1="],
      [() => client.compareAndPutAll([{ key: "a/1", expect: "", delete: true }]), "delete a/1 was "],
      [() => client.delete("a/1")],
      [() => client.getSequence("a/0", 1)],
      [() => client.lock("a/0", { leaseMs: 1_000 }).tryLock()],
      [() => client.putAll(entries(["a/3", "b", "a/2"])), "put a/2=v", "put a/3=v"],
      [() => client.deleteAll(["a/3", "a/9"]), "delete a/3 was v"],
      [() => client.deleteRange("a", "c"), "delete a/0 was 1,2", "delete a/2 was v"],
      [() => Promise.all([client.put("a/5", "1"), client.put("a/5", "2")]), "put a/5=1", "put a/5=2 was 1"],
    ];
    for (const [step, ...expected] of steps) {
      await run(step());
      await time.settle();
      assert.deepEqual(seen.splice(0), expected, String(step));
    }
  });

  it("reports an expiry once, whether the row is swept, overwritten or deleted", async () => {
    const { client, run, watch, follow, time } = await start();
    const seen = follow(await watch({ prefix: "" }));
    await run(client.putAll(entries(["a", "b", "c", "d"]), { ttlMs: 10 }));
    await time.advance(10);
    await run(client.put("a", "2"));
    await run(client.delete("b"));
    await run(client.deleteRange("c", "d"));
    await time.advance(20_000);
    assert.deepEqual(seen.slice(4), ["expire a", "put a=2", "expire b", "expire c", "expire d"]);
  });

  it("resumes after any event, also within one write and after its region has split", async () => {
    const { client, stores, run, watch, take } = await start();
    await run(client.put("m", "0", { ttlMs: 1 }));
    const first = await watch({ range: { start: "a", end: "z" } });
    const positions = [first.position];
    await run(client.putAll(entries(["b", "c", "m", "x"])));
    await run(client.deleteRange("a", "z"));
    const all: string[] = [];
    while (!all.includes("delete x")) {
      all.push(...(await take(first, 1)));
      positions.push(first.position);
    }
    await stores.split(10, "d", 20, 2);
    await stores.write(["c", "y"], "end");
    for (const [at, from] of positions.entries()) {
      const rest = [...all.slice(at), "put c=end", "put y=end"];
      const again = await watch({ from });
      assert.deepEqual(byKey(await take(again, rest.length)), byKey(rest));
      again.close();
    }
  });

  it("goes on through splits, new leaders, an outage and a move to other stores @slow", async () => {
    const { stores, watch, follow, time, take } = await start([], {}, 6);
    const live = await watch({ prefix: "" });
    const from = live.position;
    const seen = follow(live);
    const upheavals = [
      () => stores.elect(10, 2),
      () => stores.split(10, "m", 20, 3),
      () =>
        stores
          .depose()
          .then(() => time.advance(60_000))
          .then(() => stores.elect(10, 1))
          .then(() => stores.elect(20, 1)),
      () => stores.move(20, [4, 5, 6]),
      () => stores.split(20, "t", 21, 5),
    ];
    const expected: string[] = [];
    for (const [round, upheaval] of upheavals.entries()) {
      await stores.write(["a", "n", "z"], `${round}`);
      expected.push(...["a", "n", "z"].map((key) => `put ${key}=${round}`));
      await upheaval();
    }
    await time.advance(30_000);
    assert.deepEqual(byKey(seen), byKey(expected));
    assert.deepEqual(byKey(await take(await watch({ from }), expected.length)), byKey(expected));
  });

  it("does not let its position pass events that wait while their region splits", async () => {
    const { stores, watch, take, time } = await start();
    const slow = await watch({ prefix: "" });
    await stores.write(["a", "x"]);
    assert.deepEqual(await take(slow, 1), ["put a=v"]);
    await stores.split(10, "m", 20, 2);
    await time.advance(30_000);
    assert.deepEqual(await take(await watch({ from: slow.position }), 1), ["put x=v"]);
  });

  it("asks for nothing while its caller takes nothing, and catches up from the disk @slow", async () => {
    const { client, run, watch, next } = await start();
    const slow = await watch({ prefix: "k" });
    const keys = numbered("k", 90);
    for (const key of keys) await run(client.put(key, Buffer.alloc(100_000, key)));
    assert.equal(client.stats().outstanding, 0);
    for (const key of keys)
      assert.deepEqual(((await next(slow)).value as WatchEvent).value, Buffer.alloc(100_000, key));
  });

  it("is cut at once by a huge deleteRange of its keys, which a cache and other watches survive @slow", async () => {
    const limits = { rangeRows: 2, watchedRangeRows: 5 };
    const { client, run, watch, take, next, time } = await start([], {}, 3, { limits });
    await run(client.putAll(entries(numbered("k", 6))));
    const [inside, beside] = [await watch({ prefix: "k" }), await watch({ prefix: "x" })];
    const cache = await run(client.cache({ prefix: "" }));
    await time.advance(100);
    await run(client.deleteRange({ prefix: "k" }));
    await run(client.putAll(entries(["k", "x"])));
    const cut = await rejection(next(inside));
    assert.ok(cut instanceof CompactedError);
    assert.deepEqual(await take(await watch({ from: cut.oldest }), 1), ["put k=v"]);
    assert.deepEqual(await take(beside, 1), ["put x=v"]);
    await time.until("the cache has listed its keys again", () => cache.size === 2, 3_000);
  });

  it("is cut with the oldest position when it falls behind the changelog, which spares a quiet region @slow", async () => {
    const { client, run, watch, take, next, time } = await start(["m"], {}, 3, { limits: { changelogBytes: 1 << 20 } });
    const [slow, quiet] = [await watch({ prefix: "", atomic: false }), await watch({ prefix: "x" })];
    quiet.close();
    await run(client.put("x", "1"));
    const keys = numbered("k", 30);
    for (const key of keys) await run(client.put(key, Buffer.alloc(100_000)));
    await time.advance(3_000);
    await take(slow, 2);
    const cut = await rejection(next(slow));
    assert.ok(cut instanceof CompactedError);
    assert.equal((await rejection(watch({ from: slow.position }))).code, "COMPACTED");
    const [first = ""] = await take(await watch({ from: cut.oldest }), 1);
    assert.match(first, /^put k0002\d=/);
    assert.deepEqual(await take(await watch({ from: quiet.position }), 1), ["put x=1"]);
  });

  it("can resume for as long as changes are kept, and is told when they are not @slow", async () => {
    const { client, run, watch, take, time } = await start([], {}, 3, { limits: { changelogMs: 60_000 } });
    const [first, other] = [await watch({ key: "a" }), await watch({ key: "b", atomic: false })];
    first.close();
    await run(client.put("a", "1"));
    await time.advance(59_000);
    assert.deepEqual(await take(await watch({ from: first.position }), 1), ["put a=1"]);
    await time.advance(20_000);
    assert.equal((await rejection(watch({ from: first.position }))).code, "COMPACTED");
    await time.advance(600_000);
    await run(client.put("b", "1"));
    assert.deepEqual(await take(other, 1), ["put b=1"]);
  });

  it("is told of the gap when nobody has watched, and when previous values were not kept", async () => {
    const { client, run, watch, time } = await start([], {}, 3, { limits: { changelogMs: 10_000 } });
    const first = await watch({ key: "a" });
    first.close();
    await run(client.put("a", "1"));
    assert.equal((await rejection(watch({ from: first.position, previous: true }))).code, "COMPACTED");
    const second = await watch({ key: "a" });
    second.close();
    await time.advance(60_000);
    await run(client.put("a", "2"));
    assert.equal((await rejection(watch({ from: second.position }))).code, "COMPACTED");
  });

  it("is given an oldest position that holds for all its regions", async () => {
    const { client, run, watch, take, next, time } = await start(["m"], {}, 3, { limits: { changelogMs: 1_000 } });
    const slow = await watch({ prefix: "", atomic: false });
    for (const value of ["1", "2"]) await run(client.putAll(entries(["a", "x"], value)));
    await time.advance(14_000);
    await take(slow, 2);
    const cut = await rejection(next(slow));
    assert.ok(cut instanceof CompactedError);
    const again = await watch({ from: cut.oldest });
    await run(client.put("x", "3"));
    assert.deepEqual(await take(again, 1), ["put x=3"]);
  });

  it("that has kept up has a valid position during its whole wait, however briefly changes are kept", async () => {
    const { client, run, watch, time } = await start([], {}, 3, { limits: { changelogMs: 1_000 } });
    const waiting = await watch({ key: "a" });
    await run(client.put("b", "1"));
    await time.advance(9_000);
    await watch({ from: waiting.position });
  });

  it("ends quietly if it is closed while it finds out what it has lost", async () => {
    const { client, stores, run, watch, take, time } = await start([], {}, 3, { limits: { changelogMs: 1_000 } });
    const slow = await watch({ key: "a", atomic: false });
    for (const value of ["1", "2"]) await run(client.put("a", value));
    await time.advance(14_000);
    await take(slow, 1);
    await time.advance(100);
    await stores.depose();
    const waiting = slow[Symbol.asyncIterator]().next();
    await time.advance(100);
    slow.close();
    assert.equal((await run(waiting)).done, true);
  });

  it("does not take a position of other data for one of its own", async () => {
    const [old, fresh] = [await start(), await start()];
    const from = (await old.watch({ key: "a" })).position;
    await fresh.time.advance(5);
    await fresh.watch({ key: "a" });
    await fresh.run(fresh.client.put("a", "1"));
    assert.equal((await rejection(fresh.watch({ from }))).code, "COMPACTED");
  });

  it("marks progress while every region answers, and only then @slow", async () => {
    const { stores, watch, follow, time } = await start(["m"]);
    let marks = 0;
    follow(await watch({ prefix: "", progressMs: 1_000, onProgress: () => marks++ }));
    await time.advance(10_500);
    assert.ok(marks >= 9 && marks <= 11, `${marks} marks`);
    await stores.depose();
    await time.advance(3_000);
    marks = 0;
    await time.advance(60_000);
    assert.equal(marks, 0);
    for (const regionId of [10, 11]) await stores.elect(regionId, 1);
    await time.advance(5_000);
    assert.notEqual(marks, 0);
  });

  it("ends quietly when it is closed, and with an error by its signal or its client; nothing is left running", async () => {
    const { client, run, watch, next, timers, time } = await start(["m"]);
    const stop = new AbortController();
    const [closed, aborted] = [await watch({ prefix: "" }), await watch({ prefix: "", signal: stop.signal })];
    const waiting = closed[Symbol.asyncIterator]().next();
    await run(Promise.resolve(closed[Symbol.asyncIterator]().return?.()));
    stop.abort();
    assert.equal((await run(waiting)).done, true);
    assert.equal((await rejection(next(aborted))).code, "CANCELLED");
    assert.equal((await rejection(watch({ prefix: "", signal: stop.signal }))).code, "CANCELLED");
    await time.advance(100);
    assert.deepEqual([client.stats().outstanding, timers.size], [0, 0]);
    const last = await watch({ prefix: "" });
    await client.close();
    assert.equal((await rejection(next(last))).code, "SHUTTING_DOWN");
  });

  it("refuses options and positions that would make it see other keys than are meant", async () => {
    const { client, run, watch } = await start();
    const from = (await watch({ prefix: "a/" })).position;
    const problem = [
      ...[
        {},
        { prefix: undefined },
        { start: "a" },
        { key: "a", prevKv: true },
        { key: "a", prefix: "a" },
        { range: ["a", "b"] },
        { range: "a" },
        { range: [] },
        { range: new Map() },
        { key: "a", signal: {} },
      ],
      ...[{ from, prefix: "a" }, { from, prefix: "b" }, { from: from.slice(0, -2) }, { from: 5 }, { from: "" }],
      ...[{ range: { start: "b", end: "a" } }, { key: "a", previous: "yes" }, { key: "a", progressMs: 0 }],
    ];
    for (const options of problem)
      assert.equal((await rejection(watch(options as WatchOptions))).code, "INVALID_ARGUMENT", JSON.stringify(options));
    await watch({ from, prefix: "a/b" });
    await run(client.put("a/1", "1"));
    const ahead = (await watch({ prefix: "a/" })).position;
    const fresh = await start();
    assert.match((await rejection(fresh.watch({ from: ahead }))).message, /its position is not of this data/);
  });
});
