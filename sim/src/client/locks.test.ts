import assert from "node:assert/strict";
import { InvalidLockAcquirerError, type ConnectOptions, type LockOptions } from "@rhea/client";
import { sleep, type RheaError } from "@rhea/common";
import { CommandKind, type CommandInit } from "@rhea/proto";
import { rejection } from "@rhea/testkit";
import { wireError, type Delivery } from "./testing/fault-proxy.js";
import { makeWarmSimulation } from "./testing/simulation.js";

const { CMD_LOCK, CMD_KEEP_LEASE, CMD_UNLOCK } = CommandKind;

/** Two acquirers of one lock. `sent`: the kinds of what reached a store since it was last called; "read" for a read. */
async function makeLocks(options: LockOptions = { leaseMs: 60_000 }, connect: Partial<ConnectOptions> = {}) {
  const sim = await makeWarmSimulation([], connect);
  const [a, b] = [sim.client.lock("job", options), sim.client.lock("job", options)];
  const lost: RheaError[] = [];
  a.on("lost", (error) => lost.push(error));
  const sent = () => sim.proxy.seen.splice(0).map(({ command }) => command?.kind ?? "read");
  sent();
  const fault = (kind: CommandInit["kind"], fate: Delivery): void => {
    sim.proxy.intercept = ({ command }) => (command?.kind === kind ? fate : "serve");
  };
  const finish = <T>(call: Promise<T>): Promise<T> => sim.time.finish(call);
  return { ...sim, a, b, lost, sent, fault, finish };
}

describe("a lock", () => {
  it("takes two requests, however deeply it is nested, and is free after the last unlock", async () => {
    const { a, b, sent, finish, timers, time } = await makeLocks({ leaseMs: 60_000, reentrant: true });
    assert.ok(await finish(a.tryLock()));
    const { fencingToken, signal } = a;
    await finish(a.lock());
    await finish(a.unlock());
    assert.deepEqual([a.isHeld, a.fencingToken, signal.aborted], [true, fencingToken, false]);
    await finish(a.unlock());
    assert.deepEqual([a.isHeld, signal.aborted, sent()], [false, true, [CMD_LOCK, CMD_UNLOCK]]);
    await time.advance(100);
    assert.equal(timers.size, 0);
    assert.ok((await finish(b.tryLock())) && b.fencingToken > fencingToken);
  });

  it("shows its holder to losers, who cannot unlock it", async () => {
    const { a, b, finish } = await makeLocks();
    assert.equal(await finish(b.readOwner()), undefined);
    await finish(a.lock({ context: "worker-7" }));
    assert.equal(await finish(b.tryLock()), false);
    const owner = { context: Buffer.from("worker-7"), fencingToken: a.fencingToken, remainingMs: 60_000 };
    assert.deepEqual([b.owner, await finish(b.readOwner())], [owner, owner]);
    await assert.rejects(b.unlock(), InvalidLockAcquirerError);
    const error = await rejection(finish(b.lock({ timeoutMs: 300 })));
    assert.match(`${error.code} ${error.message}`, /^LOCK_HELD lock "job" is held by "worker-7"/);
  });

  it("goes to the next waiter at once if those before it have given up", async () => {
    const { a, b, client, time, finish } = await makeLocks();
    await finish(a.lock());
    const stop = new AbortController();
    const cancelled = [1, 2, 3].map(() =>
      rejection(client.lock("job", { leaseMs: 1_000 }).lock({ signal: stop.signal })),
    );
    await time.advance(100);
    const waiting = b.lock();
    await time.advance(100);
    stop.abort();
    await finish(Promise.all(cancelled));
    const sinceMs = time.nowMs;
    await finish(Promise.all([a.unlock(), waiting]));
    assert.ok(time.nowMs - sinceMs < 50, `after ${time.nowMs - sinceMs} ms`);
  });

  it("is lost before its lease ends at the store, counted from the request", async () => {
    const { a, time, proxy, lost, finish } = await makeLocks({ leaseMs: 1_000, watchdog: false });
    proxy.responseDelayMs = 400;
    await finish(a.lock());
    const { signal } = a;
    await time.advance(549);
    assert.equal(signal.aborted, false);
    await time.advance(1);
    assert.deepEqual([signal.reason, lost.length, lost[0]?.code], [lost[0], 1, "LOCK_LOST"]);
    const error = await rejection(a.unlock());
    assert.ok(error instanceof InvalidLockAcquirerError && error.cause === lost[0]);
    assert.ok(await finish(a.tryLock()), "its own old lease is not in its way");
  });

  it("is not held after a pause in which no timer ran", async () => {
    const { a, time, lost, finish } = await makeLocks({ leaseMs: 1_000, watchdog: true });
    await finish(a.lock());
    const { signal } = a;
    Object.assign(time.clock, { monotonicMs: () => time.nowMs + 950 });
    assert.deepEqual([a.isHeld, signal.aborted, lost.length], [false, true, 1]);
  });

  it("is renewed by default, over a change of leader, a split and failed renewals, and lost when none comes through @slow", async () => {
    const { a, b, time, stores, fault, lost, finish } = await makeLocks({ leaseMs: 900 });
    await finish(a.lock());
    await stores.elect(10, 2);
    await time.advance(2_000);
    await stores.split(10, "c", 20, 3);
    fault(CMD_KEEP_LEASE, wireError("SESSION_EXPIRED"));
    await time.advance(400);
    fault(CMD_KEEP_LEASE, "serve");
    await time.advance(2_000);
    assert.deepEqual([a.isHeld, await finish(b.tryLock())], [true, false]);
    fault(CMD_KEEP_LEASE, "drop");
    await finish(b.lock());
    assert.deepEqual([lost.length, b.fencingToken > a.fencingToken], [1, true]);
  });

  it("is renewed at the interval that was asked for", async () => {
    const { a, time, sent, finish } = await makeLocks({ leaseMs: 900, watchdog: { intervalMs: 600 } });
    await finish(a.lock());
    await time.advance(1_799);
    assert.deepEqual(sent(), [CMD_LOCK, CMD_KEEP_LEASE, CMD_KEEP_LEASE]);
  });

  it("is not taken on a remembered grant whose lease has ended", async () => {
    const { a, b, time, proxy, fault, finish } = await makeLocks({ leaseMs: 200, watchdog: true });
    fault(CMD_LOCK, "apply-and-drop");
    const late = a.tryLock();
    await time.advance(210);
    fault(CMD_LOCK, "serve");
    assert.ok(await finish(b.tryLock()));
    proxy.endStreams(new Error("broken"));
    assert.deepEqual([await finish(late), a.isHeld, b.isHeld], [false, false, true]);
  });

  it("is released when the call that may have taken it gives up", async () => {
    const { a, b, fault, finish } = await makeLocks();
    fault(CMD_LOCK, "apply-and-drop");
    assert.equal((await rejection(finish(a.tryLock({ timeoutMs: 100 })))).code, "DEADLINE_EXCEEDED");
    fault(CMD_LOCK, "serve");
    assert.ok(await finish(b.tryLock()));
  });

  it("is given up by an unlock without an answer, and can be taken again at once", async () => {
    const { a, fault, finish } = await makeLocks();
    await finish(a.lock());
    const { fencingToken } = a;
    fault(CMD_UNLOCK, "drop");
    assert.equal((await rejection(finish(a.unlock({ timeoutMs: 100 })))).code, "DEADLINE_EXCEEDED");
    assert.equal(a.isHeld, false);
    assert.ok((await finish(a.tryLock())) && a.fencingToken > fencingToken);
  });

  it("is lost, and leaves no timer, when its client closes", async () => {
    const { a, b, client, time, timers, lost, finish } = await makeLocks({ leaseMs: 1_000, watchdog: true });
    await finish(a.lock());
    const waiting = rejection(b.lock());
    await time.advance(10);
    await client.close();
    assert.deepEqual([(await waiting).code, a.isHeld, lost.length, timers.size], ["SHUTTING_DOWN", false, 1, 0]);
  });

  it("refuses wrong options, and two calls that acquire a reentrant one at once", async () => {
    const { a, client, finish } = await makeLocks({ leaseMs: 60_000, reentrant: true });
    for (const options of [{ leaseMs: 99 }, { leaseMs: NaN }, { leaseMs: 1_000, watchdog: { intervalMs: 801 } }])
      assert.throws(() => client.lock("job", options), { code: "INVALID_ARGUMENT" });
    await assert.rejects(a.tryLock({ timeoutMs: -1 }), { code: "INVALID_ARGUMENT" });
    await assert.rejects(a.tryLock({ context: "x".repeat(1_025) }), { code: "VALUE_TOO_LARGE" });
    const first = a.tryLock();
    await assert.rejects(a.tryLock(), { code: "INVALID_ARGUMENT" });
    assert.ok(await finish(first));
  });
});

describe("a lock that tasks share", () => {
  it("is held by one at a time, in order, each with its own token", async () => {
    const { a, time, finish } = await makeLocks();
    const steps: string[] = [];
    const tokens = new Set<number>();
    const task = async (name: string): Promise<void> => {
      await a.lock();
      steps.push(name);
      tokens.add(a.fencingToken);
      await sleep(time.scheduler, 100);
      steps.push(name);
      await a.unlock();
    };
    const early = [task("a"), task("b")];
    await time.advance(50);
    await finish(Promise.all([...early, task("c")]));
    assert.deepEqual([steps.join(""), tokens.size], ["aabbcc", 3]);
  });

  it("refuses a second task at once, after its timeout or at its signal, and stays with the first", async () => {
    const { a, b, finish } = await makeLocks();
    await finish(a.lock({ context: "first" }));
    assert.deepEqual([await a.tryLock(), String(a.owner?.context)], [false, "first"]);
    assert.equal((await rejection(finish(a.lock({ timeoutMs: 300 })))).code, "LOCK_HELD");
    const stop = new AbortController();
    const cancelled = rejection(a.lock({ signal: stop.signal }));
    stop.abort();
    assert.deepEqual([(await cancelled).code, a.isHeld], ["CANCELLED", true]);
    await finish(a.unlock());
    assert.ok(await finish(b.tryLock()));
  });

  it("goes to the next task when the first gives up acquiring", async () => {
    const { a, b, finish } = await makeLocks();
    await finish(b.lock());
    const [first, second] = [a.tryLock({ timeoutMs: 100 }), a.lock()];
    assert.equal(await finish(first), false);
    await finish(Promise.all([b.unlock(), second]));
    assert.ok(a.isHeld);
  });

  it("admits nobody between a lost lease and its unlock, which would release the next grant", async () => {
    const { a, time, finish } = await makeLocks({ leaseMs: 1_000, watchdog: false });
    await finish(a.lock());
    const waiting = a.lock();
    await time.advance(2_000);
    assert.equal(a.isHeld, false);
    await assert.rejects(a.lock(), { code: "LOCK_LOST", message: /must call unlock/ });
    await assert.rejects(a.unlock(), InvalidLockAcquirerError);
    await finish(waiting);
    assert.ok(a.isHeld);
  });

  it("does not starve another process", async () => {
    const { a, b, time, finish } = await makeLocks();
    await finish(a.lock());
    const other = b.lock();
    await time.advance(10);
    const next = a.lock();
    await finish(Promise.all([a.unlock(), other]));
    await finish(Promise.all([b.unlock(), next]));
  });

  it("warns once of a call that may be nested, and rejects it when the client closes", async () => {
    const { a, client, time, timers, warnings, finish } = await makeLocks();
    await finish(a.lock());
    const nested = [rejection(a.lock()), rejection(a.lock())];
    await time.advance(20_000);
    assert.deepEqual(
      warnings.map(({ message }) => message.includes("reentrant: true")),
      [true],
    );
    await client.close();
    for (const { code } of await Promise.all([...nested, rejection(a.lock())])) assert.equal(code, "SHUTTING_DOWN");
    assert.equal(timers.size, 0);
  });
});

describe("waiting for a lock", () => {
  it("costs one read in 5 s, takes no room from other calls, and ends in the instant of the release", async () => {
    const { a, b, client, time, sent, finish } = await makeLocks(undefined, { maxInflightPerStore: 1 });
    await finish(a.lock());
    const waiting = b.lock();
    await time.advance(12_000);
    assert.deepEqual(sent(), [CMD_LOCK, CMD_LOCK, "read", "read", "read"]);
    const releasedMs = time.nowMs;
    await finish(Promise.all([a.unlock(), waiting]));
    assert.deepEqual([time.nowMs - releasedMs, sent(), client.stats().retries], [0, [CMD_UNLOCK, CMD_LOCK], 0]);
  });

  it("follows the lock to another leader and region", async () => {
    const { a, b, time, stores, finish } = await makeLocks();
    await finish(a.lock());
    const waiting = b.lock();
    await time.advance(10);
    await stores.elect(10, 2);
    await stores.split(10, "c", 20, 3);
    await time.advance(300);
    await time.finish(Promise.all([a.unlock(), waiting]), 10);
  });

  it("goes on for the next one when the first has given up", async () => {
    const { a, b, client, time, finish } = await makeLocks();
    await finish(a.lock());
    const stop = new AbortController();
    const first = rejection(b.lock({ signal: stop.signal }));
    await time.advance(10);
    const second = client.lock("job", { leaseMs: 1_000 }).lock();
    await time.advance(10);
    stop.abort();
    assert.equal((await first).code, "CANCELLED");
    await time.finish(Promise.all([a.unlock(), second]), 60);
  });

  it("serves many in the order of their arrival, with no command in vain", async () => {
    const { a, client, time, sent, finish } = await makeLocks();
    await finish(a.lock());
    const order: number[] = [];
    const calls: Promise<void>[] = [];
    for (let i = 0; i < 8; i++) {
      const lock = client.lock("job", { leaseMs: 1_000 });
      calls.push(
        lock
          .lock()
          .then(() => order.push(i))
          .then(() => lock.unlock()),
      );
      // In all more than 5 s, so that the first ones have to ask again.
      await time.advance(800);
    }
    sent();
    await finish(Promise.all([a.unlock(), ...calls]));
    assert.deepEqual([order, sent().length], [[0, 1, 2, 3, 4, 5, 6, 7], 17]);
  });
});

describe("an election", () => {
  it("has one leader, whom all see, and the next when that resigns", async () => {
    const { client, time, finish } = await makeLocks();
    const election = client.elect("scheduler", { leaseMs: 600 });
    const first = await finish(election.campaign("ada"));
    const campaign = election.campaign("grace");
    await time.advance(2_000);
    assert.deepEqual([first.isLeader, String((await finish(election.leader()))?.context)], [true, "ada"]);
    await finish(first.resign());
    const second = await time.finish(campaign, 1);
    await finish(first.resign());
    assert.deepEqual(
      [first.signal.aborted, second.isLeader, second.fencingToken > first.fencingToken],
      [true, true, true],
    );
  });
});
