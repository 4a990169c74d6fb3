import assert from "node:assert/strict";
import type { WatchOptions } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { wireError } from "./testing/fault-proxy.js";
import { makeSimulation } from "./testing/simulation.js";

async function start(options: WatchOptions) {
  const sim = await makeSimulation(["m"], { timeoutMs: 2_000 });
  const watch = await sim.time.finish(sim.client.watch({ prefix: "", progressMs: 1_000, ...options }));
  /** The keys of the events, and the code of the error that ends the loop. */
  const seen: string[] = [];
  (async () => {
    for await (const { key } of watch) seen.push(String(key));
  })().catch((error: unknown) => seen.push(RheaError.from(error).code));
  /** These stores respond as members of another cluster. */
  const replaceStores = (...storeIds: number[]): void => {
    sim.proxy.intercept = ({ storeId }) => (storeIds.includes(storeId) ? wireError("CLUSTER_MISMATCH") : "serve");
    sim.proxy.editRoutes = (routes, storeId) => (storeIds.includes(storeId) ? { ...routes, clusterId: 2 } : routes);
  };
  return { ...sim, watch, seen, replaceStores };
}

describe("a watch that cannot reconnect @slow", () => {
  it("warns once a minute, and outlasts an outage in which another cluster takes one address", async () => {
    const { proxy, stores, time, warnings, seen, replaceStores } = await start({});
    proxy.kill(1, 2);
    replaceStores(3);
    await stores.write(["a"]);
    await time.advance(100_000);
    assert.equal(warnings.length, 2);
    assert.match(String(warnings[0]), /out of contact for \d s, and still retrying/);
    await proxy.start(1, 2);
    await time.advance(5_000);
    assert.deepEqual(seen, ["a"]);
  });

  it("reports each outage and its end to the callbacks, but not an election", async () => {
    const calls: string[] = [];
    const { stores, time, warnings, watch, replaceStores } = await start({
      onStale: () => calls.push("stale"),
      onRecovered: () => calls.push("recovered"),
    });
    await stores.elect(10, 3);
    await time.advance(10_000);
    assert.equal(calls.length, 0);
    for (let round = 0; round < 2; round++) {
      replaceStores(1, 2, 3);
      await time.advance(40_000);
      assert.deepEqual([calls.splice(0), watch.isStale], [["stale"], true]);
      replaceStores();
      await time.advance(5_000);
      assert.deepEqual([calls.splice(0), watch.isStale], [["recovered"], false]);
    }
    assert.deepEqual(warnings, []);
  });

  it("ends when another cluster has replaced its own", async () => {
    const { client, time, seen, replaceStores } = await start({});
    replaceStores(1, 2, 3);
    await time.advance(75_000);
    assert.deepEqual([seen, client.stats().outstanding], [["CLUSTER_MISMATCH"], 0]);
  });

  it("ends with the error that onStale throws", async () => {
    const { proxy, time, seen } = await start({ onStale: (error) => assert.fail(error) });
    proxy.kill(1, 2, 3);
    await time.advance(10_000);
    assert.deepEqual(seen, ["UNAVAILABLE"]);
  });
});
