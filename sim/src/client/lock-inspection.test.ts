import assert from "node:assert/strict";
import { ReadKind } from "@rhea/proto";
import { rejection } from "@rhea/testkit";
import { makeSimulation } from "./testing/simulation.js";

async function start() {
  const sim = await makeSimulation(["jobs/m"], { timeoutMs: 1_000 });
  const finish = <T>(call: Promise<T>): Promise<T> => sim.time.finish(call);
  const take = async (name: string, leaseMs: number, watchdog = false) => {
    const lock = sim.client.lock(name, { leaseMs, watchdog });
    await finish(lock.lock({ context: `for ${leaseMs}` }));
    return lock;
  };
  return { ...sim, finish, take };
}

describe("other clients' locks", () => {
  it("are followed without polling, through renewals, a split, an expiry and an outage @slow", async () => {
    const { client, finish, take, time, proxy, stores } = await start();
    const [seen, stop] = [[] as string[], new AbortController()];
    const options = { signal: stop.signal, onStale: () => seen.push("stale"), onRecovered: () => seen.push("back") };
    const follow = async () => {
      for await (const leader of client.elect("e").observe(options)) seen.push(String(leader?.context ?? "free"));
    };
    const ended = rejection(follow());
    const after = (ms: number) => time.advance(ms).then(() => seen.splice(0));
    assert.deepEqual(await after(50), ["free"]);
    const first = await take("e", 6_000, true);
    assert.deepEqual(await after(50), ["for 6000"]);
    proxy.seen.length = 0;
    assert.deepEqual(await after(4_500), []);
    assert.ok(!proxy.seen.some(({ operation }) => operation.read?.kind === ReadKind.READ_WATCH_LOCK));
    await stores.split(10, "c", 20, 2);
    await finish(first.unlock());
    assert.deepEqual(await after(200), ["free"]);
    await take("e", 300);
    assert.deepEqual([await after(250), await after(100)], [["for 300"], ["free"]]);
    proxy.kill(1, 2, 3);
    assert.deepEqual(await after(20_000), ["stale"]);
    await proxy.start(1, 2, 3);
    assert.deepEqual(await after(4_000), ["back"]);
    stop.abort();
    assert.equal((await finish(ended)).code, "CANCELLED");
  });

  it("are listed across regions, without expired ones and keys", async () => {
    const { client, finish, take, time } = await start();
    const held = [await take("jobs/a", 60_000), await take("jobs/z", 60_000)];
    await take("other", 60_000);
    await take("jobs/b", 100);
    await finish(client.put("jobs/c", "v"));
    await time.advance(110);
    const locks = client.locks({ prefix: "jobs/" });
    for (const { key, fencingToken } of held) {
      const next = await finish(locks.next());
      assert.ok(next.done !== true);
      const { remainingMs, ...listed } = next.value;
      assert.deepEqual(listed, { key, fencingToken, context: Buffer.from("for 60000") });
      assert.ok(remainingMs > 59_000 && remainingMs < 60_000);
    }
    assert.ok((await finish(locks.next())).done);
  });

  it("are broken: a waiter gets a higher token, and the holder is fenced at once and told at its renewal", async () => {
    const { client, finish, take, time } = await start();
    assert.equal(await finish(client.breakLock("job")), undefined);
    const [old, next] = [await take("job", 3_000, true), client.lock("job", { leaseMs: 60_000 })];
    const [{ fencingToken }, waiting] = [old, next.lock()];
    await assert.rejects(client.breakLock("job", { fencingToken: undefined as never }), { code: "INVALID_ARGUMENT" });
    assert.equal((await finish(client.breakLock("job", { fencingToken })))?.fencingToken, fencingToken);
    await finish(waiting);
    await assert.rejects(finish(client.breakLock("job", { fencingToken })), { code: "CONDITION_FAILED" });
    const { ok } = await finish(client.atomic().checkLock(old).put("k", "v").commit());
    assert.deepEqual([next.fencingToken > fencingToken, old.isHeld, ok], [true, true, false]);
    await time.advance(1_100);
    assert.deepEqual([old.isHeld, (await finish(old.readOwner()))?.fencingToken], [false, next.fencingToken]);
  });
});
