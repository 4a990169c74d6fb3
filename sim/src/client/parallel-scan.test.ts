import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import type { ConnectOptions, Entry } from "@rhea/client";
import { rejection } from "@rhea/testkit";
import { wireError } from "./testing/fault-proxy.js";
import { makeSimulation } from "./testing/simulation.js";

const keyOf = (i: number): string => `k${String(i).padStart(4, "0")}`;
const keysOf = (entries: readonly Entry[]): string[] => entries.map(({ key }) => key.toString());
const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

/** So many regions with so many keys each; a page holds 100. */
async function makeFilledSimulation(regions: number, keysEach: number, options: Partial<ConnectOptions> = {}) {
  const sim = await makeSimulation(
    range(regions - 1).map((i) => keyOf((i + 1) * keysEach)),
    options,
  );
  const keys = range(regions * keysEach).map(keyOf);
  await sim.stores.write(keys);
  return { ...sim, keys };
}

describe("a scan without a limit", () => {
  for (const call of ["scan", "reverseScan"] as const) {
    it(`reads eight regions at a time, each once, then validates all, with two lookups (${call}) @slow`, async () => {
      const { client, proxy, time, keys } = await makeFilledSimulation(48, 2);
      proxy.responseDelayMs = 100;
      let most = 0;
      proxy.intercept = ({ operation }) => {
        if (operation.read?.snapshot?.stamp === null) most = Math.max(most, client.stats().outstanding);
        return "serve";
      };
      const startMs = time.nowMs;
      assert.deepEqual(keysOf(await time.finish(client[call]())), call === "scan" ? keys : keys.toReversed());
      assert.ok(time.nowMs - startMs <= 800, `${time.nowMs - startMs} ms; one region after the other takes 4,800`);
      assert.deepEqual([most, proxy.seen.length, proxy.lookups], [8, 2 * 48, 2]);
    });
  }

  it("keeps the order when later regions answer first and regions have several pages @slow", async () => {
    const { client, proxy, time, keys } = await makeFilledSimulation(4, 230);
    await time.finish(client.ready());
    proxy.distanceMs.set(1, 90).set(2, 40);
    const bounds = { start: keyOf(7), end: keyOf(900) };
    assert.deepEqual(keysOf(await time.finish(client.scan(bounds))), keys.slice(7, 900));
    assert.deepEqual(keysOf(await time.finish(client.reverseScan(bounds))), keys.slice(7, 900).reverse());
  });

  it("has every key once when regions split before, at and behind the end of a page that is on its way @slow", async () => {
    const { client, proxy, stores, time, keys } = await makeFilledSimulation(3, 250);
    await time.finish(client.ready());
    proxy.responseDelayMs = 400;
    const scan = client.scan();
    await time.settle();
    await stores.split(10, keyOf(50), 20, 1);
    await stores.split(11, keyOf(350), 21, 2);
    await stores.split(12, keyOf(650), 22, 3);
    await stores.split(22, keyOf(700), 23, 1);
    assert.deepEqual(keysOf(await time.finish(scan)), keys);
    assert.ok(proxy.seen.some(({ regionId }) => regionId === 23));
  });

  it("fails as soon as one part does, and gives up the others", async () => {
    const { client, proxy, time } = await makeFilledSimulation(12, 1);
    await time.finish(client.ready());
    proxy.intercept = ({ regionId }) => (regionId === 13 ? wireError("PERMISSION_DENIED") : "drop");
    const startMs = time.nowMs;
    await assert.rejects(time.finish(client.scan()), { code: "PERMISSION_DENIED" });
    assert.deepEqual([time.nowMs - startMs, client.stats().outstanding], [0, 0]);
    await time.advance(3_000);
    assert.equal(proxy.seen.length, 8);
  });

  it("ends with its signal or its time, and leaves nothing behind", async () => {
    const { client, proxy, time } = await makeFilledSimulation(12, 1);
    const controller = new AbortController();
    const { signal } = controller;
    await time.finish(client.scan({ signal }));
    assert.equal(getEventListeners(signal, "abort").length, 0);
    proxy.intercept = () => "drop";
    await assert.rejects(time.finish(client.scan({ timeoutMs: 200 })), { code: "DEADLINE_EXCEEDED" });
    const cancelled = rejection(client.scan({ signal }));
    await time.settle();
    assert.equal(client.stats().outstanding, 8);
    controller.abort();
    assert.equal(client.stats().outstanding, 0);
    assert.equal((await cancelled).code, "CANCELLED");
    await assert.rejects(client.scan({ signal }), { code: "CANCELLED" });
  });

  it("names the time of the whole call when a late page times out, as does one with a limit @slow", async () => {
    for (const limit of [undefined, 1_000]) {
      const { client, proxy, time } = await makeFilledSimulation(1, 500);
      proxy.responseDelayMs = 400;
      await assert.rejects(time.finish(client.scan({ limit, timeoutMs: 1_000 })), /timed out after 10\d\d ms/);
    }
  });

  it("keeps within the room that its client has", async () => {
    const { client, time, keys } = await makeFilledSimulation(6, 1, { maxOutstanding: 2 });
    assert.deepEqual(keysOf(await time.finish(client.scan())), keys);
  });
});

describe("a scan with a limit", () => {
  it("reads and validates only the regions that it needs, though all routes are known", async () => {
    const { client, proxy, time } = await makeFilledSimulation(6, 2);
    await time.finish(client.ready());
    await time.finish(client.scan({ limit: 4 }));
    await time.finish(client.reverseScan({ limit: 3 }));
    assert.deepEqual(
      proxy.seen.map(({ regionId }) => regionId),
      [10, 11, 10, 11, 15, 14, 15, 14],
    );
  });
});
