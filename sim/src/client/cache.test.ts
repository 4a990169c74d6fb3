import assert from "node:assert/strict";
import type { CacheOptions } from "@rhea/client";
import { wireError } from "./testing/fault-proxy.js";
import { makeSimulation } from "./testing/simulation.js";

async function start(options: CacheOptions = {}) {
  const sim = await makeSimulation(["c/m"], { timeoutMs: 1_000 }, 3, { limits: { changelogMs: 1_000 } });
  await sim.stores.write(["b", "c/b", "c/z", "d"], "0");
  const changes: string[] = [];
  const onChange = (keys: Buffer[]) => changes.push(keys.join(" "));
  const cache = await sim.time.finish(sim.client.cache({ prefix: "c/", onChange, ...options }));
  const contents = () => cache.entries().map(({ key, value }) => `${String(key)}=${String(value)}`);
  return { ...sim, cache, changes, contents };
}

describe("a cache @slow", () => {
  it("lists its keys, and applies a transaction as one update", async () => {
    const { client, time, cache, changes, contents } = await start();
    assert.deepEqual(contents(), ["c/b=0", "c/z=0"]);
    await time.finish(client.atomic().put("c/a", "1").delete("c/z").put("d", "1").commit());
    await time.advance(100);
    assert.deepEqual([changes, contents()], [["c/a c/z"], ["c/a=1", "c/b=0"]]);
    assert.deepEqual([String(cache.get("c/a")), cache.has("c/z"), cache.size], ["1", false, 2]);
    assert.deepEqual(cache.entries({ start: "c/b" }), [await time.finish(client.getEntry("c/b"))]);
    assert.deepEqual(cache.getEntry("c/a"), await time.finish(client.getEntry("c/a")));
  });

  it("is not changed by a reader that changes its results", async () => {
    const { cache, contents } = await start();
    for (const bytes of [cache.get("c/b"), cache.getEntry("c/b")?.value, cache.entries()[1]?.key]) bytes?.fill("x");
    assert.deepEqual(contents(), ["c/b=0", "c/z=0"]);
  });

  it("is stale in each outage, and lists again when the changes are gone", async () => {
    const calls: string[] = [];
    const { proxy, stores, time, cache, changes, contents } = await start({
      onStale: () => calls.push("stale"),
      onRecovered: () => calls.push("recovered"),
    });
    await stores.write(["c/a"], "0");
    await time.advance(100);
    for (const round of [1, 2]) {
      changes.length = 0;
      proxy.kill(1, 2, 3);
      await stores.write(["c/a", "c/z"], `${round}`);
      await time.advance(20_000);
      assert.deepEqual([cache.isStale, String(cache.get("c/z"))], [true, `${round - 1}`]);
      await proxy.start(1, 2, 3);
      await time.advance(4_000);
      assert.deepEqual(contents(), [`c/a=${round}`, "c/b=0", `c/z=${round}`]);
      assert.deepEqual([cache.isStale, changes, calls.splice(0)], [false, ["c/a c/z"], ["stale", "recovered"]]);
    }
  });

  it("warns and refuses reads after a failure", async () => {
    const { proxy, stores, time, cache, warnings } = await start();
    proxy.intercept = () => wireError("PERMISSION_DENIED");
    await stores.write(["c/a"]);
    await time.advance(100);
    assert.throws(() => cache.get("c/b"), { code: "PERMISSION_DENIED" });
    assert.deepEqual(warnings, [cache.error]);
  });

  it("passes an error of onChange to onError", async () => {
    const errors: string[] = [];
    const { stores, time } = await start({
      onChange: () => assert.fail("bad price"),
      onError: ({ message }) => errors.push(message),
    });
    await stores.write(["c/a"]);
    await time.advance(100);
    assert.deepEqual(errors, ["the cache has stopped: bad price"]);
  });

  it("ends quietly with its signal or its client, and leaves nothing running", async () => {
    const stop = new AbortController();
    const { client, time, timers, cache, warnings } = await start({ signal: stop.signal });
    stop.abort();
    await time.advance(100);
    assert.deepEqual([cache.error?.code, client.stats().outstanding, timers.size], ["CANCELLED", 0, 0]);
    await assert.rejects(time.finish(client.cache({ prefix: "", signal: stop.signal })), { code: "CANCELLED" });
    const other = await time.finish(client.cache({ prefix: "" }));
    await client.close();
    await time.advance(100);
    assert.deepEqual([other.error?.code, warnings], ["SHUTTING_DOWN", []]);
  });

  it("refuses keys outside its range, and options that it would ignore", async () => {
    const { client, cache } = await start();
    assert.throws(() => cache.get("b"), /key "b" is not within the cache/);
    assert.throws(() => cache.entries({ prefix: "d" }), /not within the cache/);
    for (const options of [undefined, {}, { key: "a" }, { prefix: "", ttlMs: 5 }, { prefix: "", onChange: 1 }])
      await assert.rejects(client.cache(options as CacheOptions), { code: "INVALID_ARGUMENT" });
  });
});
