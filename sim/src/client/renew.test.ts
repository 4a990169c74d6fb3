import assert from "node:assert/strict";
import type { RheaError } from "@rhea/common";
import { makeSimulation } from "./testing/simulation.js";

const TTL = { ttlMs: 1_000 };

async function start(...how: Parameters<typeof makeSimulation>) {
  const sim = await makeSimulation(...how);
  const finish = <T>(call: Promise<T>): Promise<T> => sim.time.finish(call);
  const { version } = await finish(sim.client.putEntry("k", "v", TTL));
  return { ...sim, finish, version };
}

describe("renew", () => {
  it("extends a TTL, never shortens it, keeps the version, and revives nothing", async () => {
    const { client, finish, time, version } = await start();
    await finish(client.renew("k", { ttlMs: 3_000, version }));
    await finish(client.renew("k", { ttlMs: 1 }));
    await time.advance(2_500);
    assert.equal((await finish(client.getEntry("k")))?.version, version);
    await time.advance(510);
    await assert.rejects(finish(client.renew("k", TTL)), { code: "NOT_FOUND" });
  });

  it("refuses another version, a permanent key and wrong options", async () => {
    const { client, finish, version } = await start();
    for (const options of [undefined, 5, { ttl: 5 }, { ...TTL, version: undefined }, { ...TTL, value: "v" }])
      for (const call of ["renew", "keepAlive"] as const)
        await assert.rejects(client[call]("k", options as never), { code: "INVALID_ARGUMENT" });
    await finish(client.put("k", "v"));
    await assert.rejects(finish(client.renew("k", { ...TTL, version })), { code: "CONDITION_FAILED" });
    await assert.rejects(finish(client.renew("k", TTL)), /has no TTL/);
  });

  it("neither repeats a transaction that has read the key, nor changes a snapshot", async () => {
    const { client, finish } = await start(["m"]);
    const snapshot = await finish(client.snapshot());
    let runs = 0;
    const copy = client.transaction(async (tx) => {
      runs++;
      tx.put("z", String(await tx.get("k")));
      await client.renew("k", { ttlMs: 60_000 });
    });
    await finish(copy);
    assert.deepEqual([runs, (await finish(snapshot.scan())).map(({ ttlMs = 0 }) => ttlMs <= 1_000)], [1, [true]]);
  });

  it("outlives the keys that were written with it, unseen by watches and caches @slow", async () => {
    const { client, finish, time } = await start(["m"]);
    await finish(client.atomic().put("k", "v", TTL).put("z", "v", TTL).commit());
    const changed: string[] = [];
    const cache = await finish(client.cache({ prefix: "", onChange: (keys) => changed.push(keys.join()) }));
    const before = cache.getEntry("k");
    const events = (await finish(client.watch({ prefix: "" })))[Symbol.asyncIterator]().next();
    const batches = (await finish(client.watch({ prefix: "", atomic: true }))).batches()[Symbol.asyncIterator]().next();
    await finish(client.keepAlive("k", TTL));
    await time.advance(5_000);
    assert.deepEqual([changed, cache.entries()], [["z"], [before]]);
    const [event, batch] = await finish(Promise.all([events, batches]));
    assert.deepEqual([event.done !== true && String(event.value.key), batch.value], ["z", [event.value]]);
  });
});

describe("keepAlive", () => {
  it("holds a key until it is closed or its signal aborts, and leaves no timer", async () => {
    const { client, finish, time, timers } = await start();
    const stop = new AbortController();
    const alive = await finish(client.keepAlive("k", { ...TTL, onLost: assert.ifError }));
    await finish(client.keepAlive("k", { ...TTL, signal: stop.signal }));
    await time.advance(2_000);
    assert.deepEqual([alive.isAlive, await finish(client.containsKey("k"))], [true, true]);
    alive.close();
    stop.abort();
    await time.advance(1_100);
    assert.deepEqual([alive.isAlive, timers.size, await finish(client.containsKey("k"))], [false, 0, false]);
  });

  const LOSSES: Record<string, (sim: Awaited<ReturnType<typeof start>>) => Promise<void>> = {
    deleted: ({ client }) => client.delete("k"),
    overwritten: ({ client }) => client.put("k", "other", TTL),
    "not renewed in time": async ({ proxy }) => proxy.kill(1, 2, 3),
    "client was closed": ({ client }) => client.close(),
  };
  for (const [why, cause] of Object.entries(LOSSES))
    it(`reports a loss once, before the TTL is over: ${why}`, async () => {
      const sim = await start();
      const lost: RheaError[] = [];
      const options = { ...TTL, version: sim.version, onLost: (error: RheaError) => lost.push(error) };
      const alive = await sim.finish(sim.client.keepAlive("k", options));
      await sim.finish(cause(sim));
      await sim.time.advance(960);
      assert.deepEqual([lost, lost[0]?.code], [[alive.signal.reason], "KEY_LOST"]);
      assert.match(String(lost[0]), new RegExp(why));
    });
});
