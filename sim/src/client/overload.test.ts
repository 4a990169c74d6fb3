import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { makeSimulation } from "./testing/simulation.js";

/** A client that gets 500 calls a second served: 50 at a time, in 100 ms. */
async function slowSimulation(maxOutstanding = 65_536) {
  const { client, proxy, time } = await makeSimulation([], { maxInflightPerStore: 50, maxOutstanding });
  await time.finish(client.put("k", "v"));
  proxy.responseDelayMs = 100;
  /** Starts calls at a fixed rate. The result goes on counting their outcomes. */
  const offer = async (perSecond: number, seconds: number) => {
    const seen = { served: 0, errors: new Set<string>() };
    for (let tick = 0; tick < 10 * seconds; tick++) {
      for (let i = 0; i < perSecond / 10; i++)
        client.get("k").then(
          () => seen.served++,
          (error: unknown) => seen.errors.add(RheaError.from(error).code),
        );
      await time.advance(100);
    }
    return seen;
  };
  return { client, proxy, time, offer };
}

describe("a client of an overloaded store", () => {
  it("rejects the excess early, keeps its throughput, and recovers @slow", async () => {
    const { client, time, offer } = await slowSimulation();
    await offer(1_000, 5);
    const overloaded = await offer(1_000, 3);
    const after = await offer(100, 1);
    assert.ok(overloaded.served >= 0.9 * 1_500 && after.served >= 80, `${overloaded.served}, ${after.served}`);
    assert.deepEqual([...overloaded.errors], ["SERVER_BUSY"]);
    await time.advance(2_000);
    await time.finish(Promise.all(Array.from({ length: 500 }, () => client.get("k"))));
  });

  it("rejects nothing of a fixed number of workers, however long they wait", async () => {
    const { client, time } = await slowSimulation();
    const work = async () => {
      for (let i = 0; i < 4; i++) assert.equal(String(await client.get("k")), "v");
    };
    await time.finish(Promise.all(Array.from({ length: 800 }, work)));
  });

  it("rejects nothing during or after an outage @slow", async () => {
    const { proxy, offer } = await slowSimulation();
    proxy.intercept = () => ({ code: "LEADER_NOT_AVAILABLE" });
    const during = await offer(300, 3);
    proxy.intercept = () => "serve";
    const after = await offer(300, 4);
    assert.deepEqual([during.served, after.errors.size], [900, 0]);
  });

  it("queues up to a raised maxOutstanding @slow", async () => {
    const { offer } = await slowSimulation(100_000);
    assert.equal((await offer(1_000, 4)).errors.size, 0);
  });

  it("renews a lock over a second connection while the first is full", async () => {
    const { client, time, sockets } = await makeSimulation();
    const lock = client.lock("lock", { leaseMs: 1_000, watchdog: true });
    await time.finish(lock.lock());
    for (const stream of sockets.streams) stream.isFull = true;
    await time.advance(3_000);
    assert.ok(lock.isHeld);
  });

  it("renews a lock and a key ahead of its queue and beyond maxOutstanding @slow", async () => {
    const { client, time, offer } = await slowSimulation(1_000);
    const lock = client.lock("lock", { leaseMs: 1_000, watchdog: true });
    await time.finish(lock.lock());
    await time.finish(client.put("alive", "v", { ttlMs: 1_000 }));
    const alive = await time.finish(client.keepAlive("alive", { ttlMs: 1_000 }));
    await offer(10_000, 0.2);
    await offer(600, 2);
    assert.ok(lock.isHeld);
    assert.ok(alive.isAlive);
  });
});
