import assert from "node:assert/strict";
import { WAIT_MS } from "../driver.js";
import type { Fault } from "../faulty-proxy.js";
import { LONG_MS, eventually, type Scenarios, type Scene } from "../scenario.js";
import { problem } from "./retries.js";

const RENEWAL = /^(?:PUT \/v1\/locks|POST \/v1\/renew)\//;
const WAIT = /^GET \/v1\/wait-lock\//;

/** Resolves with a lease that has outlived its TTL. A machine too slow for one TTL gets a longer one. */
async function outliveTtl({ client, proxy, key }: Scene, op: string) {
  for (let ttlMs = 1_500; ; ttlMs *= 2) {
    assert.ok(ttlMs < 60_000, "every lease was lost");
    const task = client.start(op, { key, value: "v", ttlMs });
    await task.event(0);
    const before = proxy.count(RENEWAL);
    const isHeld = () => client.call<boolean>("held");
    await eventually("it is renewed or lost", async () => proxy.count(RENEWAL) > before + 3 || !(await isHeld()));
    if (await isHeld()) return task;
    await task.ended;
  }
}

/** The next renewal is applied, but its response is late, and nothing gets through after it. */
const cutOff = ({ proxy }: Scene): void => proxy.plan([{ delayResponseMs: 700 }], "hang");

export const LEASE_SCENARIOS: Scenarios = {
  async "renews a lock until it is released"(scene) {
    await (await outliveTtl(scene, "lock")).cancel();
    const renewals = scene.proxy.count(RENEWAL);
    await scene.kv.lock(scene.key, { leaseMs: LONG_MS }).lock();
    assert.equal(await scene.client.call("held"), false);
    assert.ok(scene.proxy.count(RENEWAL) <= renewals + 1); // one may have been on its way
  },

  async "keeps a key alive until somebody overwrites it, and then leaves it"(scene) {
    const task = await outliveTtl(scene, "keepAlive");
    await scene.kv.put(scene.key, "another's");
    assert.equal((await task.ended)?.kind, "lost");
    assert.equal(String(await scene.kv.get(scene.key)), "another's");
  },

  async "renews a lock while a burst of other calls hangs"({ client, proxy, key }) {
    proxy.fault = ({ method }, [call = method]) => (call?.startsWith("GET") ? "hang" : undefined);
    const task = client.start("lock", { key, ttlMs: 12_000 });
    await task.event(0);
    for (let i = 0; i < 40; i++) void client.call("get", { key, timeoutMs: LONG_MS }).catch(() => undefined);
    await eventually("the calls hang", () => proxy.count(/^GET \/v1\/kv/) >= 32);
    const before = proxy.count(RENEWAL);
    await eventually("it is renewed", () => proxy.count(RENEWAL) > before);
  },

  async "repeats a renewal on a new connection, which may reach another gateway"({ client, proxy, key }) {
    const faults: Fault[] = [problem("UNAVAILABLE"), "hang", problem("UNAVAILABLE")];
    const sockets: unknown[] = [];
    proxy.fault = ({ socket }, [call = ""]) => (RENEWAL.test(call) ? faults[sockets.push(socket) - 1] : undefined);
    await client.start("lock", { key, ttlMs: 12_000 }).event(0);
    await eventually("it is renewed or lost", async () => sockets.length > 3 || !(await client.call("held")));
    assert.equal(new Set(sockets.slice(0, 4)).size, 4);
  },

  async "waits longer for a renewal if the cluster is merely slow"({ client, proxy, key }) {
    await client.start("lock", { key, ttlMs: 18_000 }).event(0);
    const granted = performance.now();
    proxy.plan([], { delayResponseMs: 1_300 }); // the first attempts of a renewal get 1 s
    const isOver = async () => performance.now() - granted > 18_000 || !(await client.call("held"));
    await eventually("its first lease has run out", isOver);
    assert.equal(await client.call("held"), true);
  },

  async "does not deny the write of a live key whose first renewal fails"({ client, proxy, key }) {
    proxy.plan([{ delayResponseMs: 100 }], problem("PERMISSION_DENIED")); // so late that it must renew first
    await assert.rejects(client.call("keepAlive", { key, value: "v", ttlMs: 100 }), { isUnknown: true });
  },

  async "claims a key that is absent, and deletes it on release"({ client, kv, key }) {
    const claim = { key, value: "v", ttlMs: LONG_MS, absent: true };
    const task = client.start("keepAlive", claim);
    assert.equal(await task.event(0), (await kv.getEntry(key))?.version);
    await assert.rejects(client.call("keepAlive", claim), { kind: "condition" });
    await task.cancel();
    assert.equal(await kv.get(key), undefined);
  },

  async "hands an election over, as its observer sees"({ client, connect, proxy, key }) {
    const observer = connect([proxy.url]).start("observe", { key });
    assert.equal(await observer.event(0), null);
    const ada = client.start<number>("lock", { key, ttlMs: LONG_MS, holder: "ada é" });
    const token = await ada.event(0);
    assert.deepEqual(await observer.event(1), { name: "ada é", token });
    assert.deepEqual(await client.call("holder", { key }), { name: "ada é", token });
    await assert.rejects(client.call("lock", { key, ttlMs: LONG_MS, waitMs: 0 }), { kind: "held" });
    const grace = connect([proxy.url]).start<number>("lock", { key, ttlMs: LONG_MS, holder: "grace" });
    await eventually("grace waits", () => proxy.count(WAIT) > 0);
    proxy.disconnect();
    await eventually("the observer is back", () => proxy.count(/watch-lock/) > 1);
    await ada.cancel();
    const next = { name: "grace", token: await grace.event(0) };
    assert.ok(next.token > token);
    await eventually("the observer knows", () => JSON.stringify(observer.events.at(-1)).includes("grace"));
    assert.deepEqual(observer.events.filter(Boolean), [{ name: "ada é", token }, next]);
  },

  async "stops waiting for a lock at its deadline, or when it is cancelled"({ client, proxy, kv, key }) {
    await kv.lock(key, { leaseMs: LONG_MS }).lock();
    // On a slow machine, the deadline can pass before any answer.
    let waitMs = 150;
    const wait = () => client.start("lock", { key, ttlMs: LONG_MS, waitMs: (waitMs *= 2) }).ended;
    await eventually("the error names the holder", async () => (await wait())?.kind === "held");
    const waits = proxy.count(WAIT);
    const waiter = client.start("lock", { key, ttlMs: LONG_MS });
    await eventually("it waits", () => proxy.count(WAIT) > waits);
    assert.equal((await waiter.cancel())?.kind, "cancelled");
    await eventually("its connection is closed", () => proxy.pending === 0);
  },

  async "releases a grant that was on its way when it gave up"({ client, proxy, kv, key }) {
    proxy.plan([{ delayResponseMs: 60_000 }]);
    const waiter = client.start("lock", { key, ttlMs: LONG_MS });
    const lock = kv.lock(key, { leaseMs: LONG_MS });
    await eventually("it is granted", async () => (await lock.readOwner()) !== undefined);
    await waiter.cancel();
    await eventually("it is released", async () => (await lock.readOwner()) === undefined);
  },

  async "says how long it has waited for a lock, to keep its place on a new connection"({ client, proxy, kv, key }) {
    await kv.lock(key, { leaseMs: LONG_MS }).lock();
    client.start("lock", { key, ttlMs: LONG_MS });
    await eventually("it waits", () => proxy.count(WAIT) > 0);
    proxy.disconnect();
    await eventually("it waits again", () => proxy.count(WAIT) > 1);
    const [first = NaN, second = NaN] = proxy.requests
      .slice(-2)
      .map((line) => Number(/waitedMs=(\d+)/.exec(line)?.[1]));
    assert.ok(second > first);
  },

  async "knows that a lock is lost before another holds it, also after a late response"(scene) {
    const { client, kv, key } = scene;
    const task = client.start("lock", { key, ttlMs: 3_000 });
    await task.event(0);
    cutOff(scene);
    await kv.lock(key, { leaseMs: LONG_MS }).lock({ timeoutMs: WAIT_MS });
    assert.equal(await client.call("held"), false);
    assert.equal((await task.ended)?.kind, "lost");
  },

  async "knows that a key is lost before it expires, also after a late response"(scene) {
    const { client, kv, key } = scene;
    const task = client.start("keepAlive", { key, value: "v", ttlMs: 3_000 });
    await task.event(0);
    cutOff(scene);
    await eventually("the key has expired", async () => (await kv.get(key)) === undefined);
    assert.equal(await client.call("held"), false);
    assert.equal((await task.ended)?.kind, "lost");
  },

  async "has the write of a paused holder refused by its fencing token"({ client, kv, key }) {
    const write = (value: string) => client.call("txn", { checks: [{ saved: true }], puts: [{ key, value }] });
    const first = client.start("lock", { key, ttlMs: LONG_MS });
    await first.event(0);
    await write("in time");
    await first.cancel();
    const second = client.start("lock", { key, ttlMs: 2_000 });
    await second.event(0);
    client.signal("SIGSTOP");
    await kv.lock(key, { leaseMs: LONG_MS }).lock({ timeoutMs: WAIT_MS });
    const late = Promise.all([client.call("held"), assert.rejects(write("late"), { kind: "condition" })]);
    client.signal("SIGCONT");
    assert.deepEqual([(await late)[0], (await second.ended)?.kind], [false, "lost"]);
    assert.equal(String(await kv.get(key)), "in time");
  },

  async "does not hand out a grant that expired on its way"({ client, proxy, key }) {
    proxy.plan([{ delayResponseMs: 2_500 }]);
    await client.start("lock", { key, ttlMs: 1_000 }).event(0);
    assert.ok(proxy.count(RENEWAL) > 0);
  },
};
