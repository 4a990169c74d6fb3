import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { CommandKind } from "@rhea/proto";
import { rejection } from "@rhea/testkit";
import { PD, wireError, type FaultProxy } from "./testing/fault-proxy.js";
import { makeWarmSimulation, makeSimulation } from "./testing/simulation.js";

/** Writes that stores got, without what searches for a leader sent. */
const writesOf = (proxy: FaultProxy): FaultProxy["seen"] =>
  proxy.seen.filter(({ command }) => command !== undefined && command.kind !== CommandKind.CMD_NOOP);

describe("patience", () => {
  it("waits for a leader that takes longer than an attempt's time, and asks it once", async () => {
    for (const [responseDelayMs, attemptTimeoutMs] of [
      [1_600, 1_000],
      [400, 150],
      [6_000, 1_000],
      [200, 40],
    ] as const) {
      const { client, proxy, time } = await makeWarmSimulation([], { attemptTimeoutMs });
      proxy.responseDelayMs = responseDelayMs;
      const startMs = time.nowMs;
      await time.finish(client.put("a", "1"));
      const tookMs = time.nowMs - startMs;
      assert.ok(tookMs < responseDelayMs + 50, `${responseDelayMs} ms at the store, ${tookMs} ms for the client`);
      assert.equal(writesOf(proxy).length, 2);
    }
  });

  it("lets a busy store take its time to accept a connection, whoever else calls meanwhile", async () => {
    const { client, proxy, stores, time } = await makeWarmSimulation([], { attemptTimeoutMs: 150 });
    proxy.kill(...stores.ids);
    await proxy.start(...stores.ids);
    proxy.connectMs = 600;
    const startMs = time.nowMs;
    let firstMs = Infinity;
    const done = (): void => {
      firstMs = Math.min(firstMs, time.nowMs - startMs);
    };
    const writes: Promise<void>[] = [];
    for (let i = 0; i < 60; i++) {
      writes.push(client.put(`k${i}`, "1").then(done));
      await time.advance(100);
    }
    await time.finish(Promise.all(writes));
    assert.ok(firstMs < 1_000, `${firstMs} ms`);
  });

  it("asks anew for an answer that a living leader has lost", async () => {
    const { client, proxy, stores, time } = await makeWarmSimulation();
    let left = 1;
    proxy.intercept = () => (left-- > 0 ? "apply-and-drop" : "serve");
    const startMs = time.nowMs;
    assert.equal((await time.finish(client.getAndPut("a", "1")))?.toString(), "0");
    assert.ok(time.nowMs - startMs < 4_000, `${time.nowMs - startMs} ms`);
    assert.deepEqual(await stores.data(), { a: "1" });
  });

  it("finds a leader that is elected late @slow", async () => {
    const { client, proxy, stores, time } = await makeWarmSimulation();
    proxy.intercept = ({ storeId }) => (storeId === 1 ? "drop" : "serve");
    for (const lateMs of [3_000, 5_000, 7_000]) {
      await stores.elect(10, 1);
      await time.finish(client.put("a", "1", { timeoutMs: 50 }).catch(() => undefined)); // it believes in store 1 again
      const write = client.put("a", "1");
      await time.advance(lateMs);
      await stores.elect(10, 3);
      const electedMs = time.nowMs;
      await time.finish(write);
      assert.ok(time.nowMs - electedMs < 150, `${time.nowMs - electedMs} ms after the election`);
    }
  });

  it("reads what came while its own process stood still before it judges anybody", async () => {
    const { client, proxy, time } = await makeWarmSimulation();
    proxy.responseDelayMs = 50;
    const write = client.put("a", "1", { timeoutMs: 1_500 });
    await time.advance(25);
    time.stall(2_000);
    await time.finish(write);
    assert.equal(client.stats().retries, 0);
  });

  it("gives up a full stream to a store that is gone, also when nothing is on its way there any more", async () => {
    const { client, proxy, sockets, time } = await makeWarmSimulation();
    const [stream] = sockets.streams;
    assert.ok(stream);
    stream.isFull = true;
    await time.finish(client.put("a", "1"));
    proxy.hung.add(1);
    await time.finish(client.put("a", "2", { timeoutMs: 3_000 }).catch(() => undefined));
    proxy.hung.delete(1);
    const startMs = time.nowMs;
    await time.finish(client.put("a", "3"));
    assert.ok(time.nowMs - startMs < 3_000, `${time.nowMs - startMs} ms`);
  });

  it("asks where a region is while a peer that was left behind still speaks for it", async () => {
    const { client, proxy, stores, time } = await makeWarmSimulation([], {}, 6);
    await stores.move(10, [4, 5, 6]);
    proxy.intercept = ({ storeId }) => (storeId === 3 ? wireError("NOT_LEADER") : "serve");
    const startMs = time.nowMs;
    await time.finish(client.put("a", "1"));
    assert.ok(time.nowMs - startMs < 200, `${time.nowMs - startMs} ms`);
  });

  it("does not wait for PD when the stores come back first", async () => {
    const { client, proxy, stores, time } = await makeWarmSimulation();
    proxy.hung.add(PD);
    proxy.kill(...stores.ids);
    const write = client.put("a", "1", { timeoutMs: 30_000 });
    await time.advance(2_100);
    await proxy.start(...stores.ids);
    const startMs = time.nowMs;
    await time.finish(write);
    assert.ok(time.nowMs - startMs < 250, `${time.nowMs - startMs} ms`);
  });

  it("finds a region without PD although a store that was away names an older one in its place", async () => {
    const { client, proxy, stores, time } = await makeWarmSimulation([], {}, 6);
    const old = stores.routes().map(({ region }) => ({ region }));
    await stores.split(10, "m", 20, 1);
    await stores.move(20, [4, 5, 6]); // the parent's stores do not know where its child went
    proxy.kill(PD);
    proxy.editRoutes = (answer, storeId) => (storeId === 3 ? { routes: old, stores: answer.stores } : answer);
    const startMs = time.nowMs;
    await time.finish(client.put("z", "1"));
    assert.ok(time.nowMs - startMs < 500, `${time.nowMs - startMs} ms`);
  });

  it("does not flood PD with questions while many regions are down", async () => {
    const splitKeys = ["b", "c", "d", "e", "f", "g", "h", "i", "j"];
    const { client, proxy, stores, time } = await makeSimulation(splitKeys);
    const put = (key: string): Promise<unknown> => client.put(key, "1", { timeoutMs: 5_000 }).catch(() => undefined);
    await time.finish(Promise.all(["a", ...splitKeys].map(put)));
    const { lookups } = proxy;
    proxy.kill(...stores.ids);
    await time.finish(Promise.all(["a", ...splitKeys].map(put)));
    assert.ok(proxy.lookups - lookups <= 20, `${proxy.lookups - lookups} lookups in 5 s`);
  });

  it("does not go on looking for others where a leader always takes its time", async () => {
    const { client, proxy, time } = await makeWarmSimulation();
    proxy.responseDelayMs = 700;
    for (let i = 0; i < 10; i++) await time.finish(client.put("a", "1"));
    const before = proxy.seen.length;
    for (let i = 0; i < 10; i++) await time.finish(client.put("a", "1"));
    assert.equal(proxy.seen.length - before, 10);
  });

  it("says that a write may have been applied also where it ends because no route can be found", async () => {
    const { client, proxy, time } = await makeWarmSimulation();
    let left = 1;
    // it names no regions: PD is asked
    proxy.intercept = () => (left-- > 0 ? "apply-and-drop" : wireError("EPOCH_NOT_MATCH"));
    const write = rejection(client.put("a", "1"));
    await time.settle();
    proxy.editRoutes = () => {
      throw new RheaError("INTERNAL", "a bug of PD");
    };
    proxy.endStreams(new Error("connection reset"));
    const { code, details } = await time.finish(write);
    assert.deepEqual([code, details.maybeApplied], ["INTERNAL", true]);
  });

  it("keeps a connection that works, whatever older address books say", async () => {
    const { client, proxy, stores, time } = await makeWarmSimulation(["m"]);
    const old = stores.ids.map((storeId) => ({ storeId, address: `old-${storeId}:1` }));
    proxy.editRoutes = ({ routes }) => ({ routes, stores: old });
    proxy.intercept = ({ regionId }) => (regionId === 11 ? wireError("REGION_NOT_FOUND") : "serve");
    await time.finish(client.put("z", "1", { timeoutMs: 1_000 }).catch(() => undefined)); // it is looked up again
    const { streams } = client.stats();
    await time.finish(client.put("a", "1", { timeoutMs: 1_000 }));
    assert.equal(client.stats().streams, streams);
  });

  it("soon finds out that a leader without room has handed over, however long that took", async () => {
    const { client, proxy, time } = await makeWarmSimulation();
    proxy.intercept = () => wireError("DISK_FULL", { retryAfterMs: 250 });
    const writes = Promise.all(Array.from({ length: 20 }, (_, i) => client.put(`k${i}`, "1")));
    await time.advance(6_000);
    proxy.intercept = () => "serve";
    const startMs = time.nowMs;
    await time.finish(writes);
    assert.ok(time.nowMs - startMs < 300, `${time.nowMs - startMs} ms`);
  });
});

describe("the message of a timeout", () => {
  it("counts from the start of a multiGet that first waited for an equal one", async () => {
    const { client, proxy, time } = await makeWarmSimulation(["m"]);
    await time.finish(client.multiGet(["a", "z"]));
    proxy.intercept = () => "drop";
    const calls = [500, 800].map((timeoutMs) => rejection(client.multiGet(["a", "z"], { timeoutMs })));
    const [first, second] = await time.finish(Promise.all(calls));
    assert.match(first!.message, /timed out after 5\d\d ms/);
    assert.match(second!.message, /timed out after 8\d\d ms/);
  });
});
