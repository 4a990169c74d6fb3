import assert from "node:assert/strict";
import type { InteractiveTransaction } from "@rhea/client";
import { sleep } from "@rhea/common";
import { ReadKind } from "@rhea/proto";
import { rejection } from "@rhea/testkit";
import { wireError } from "./testing/fault-proxy.js";
import { makeSimulation, makeWarmSimulation } from "./testing/simulation.js";
import { makeTimedSimulation } from "./testing/timed-simulation.js";

const forever = (): Promise<never> => new Promise(() => undefined);
const increment = async (tx: InteractiveTransaction) => tx.put("a", String(Number((await tx.get("a")) ?? 0) + 1));

describe("transaction", function () {
  this.timeout(60_000);

  it("reads its own writes, commits them in two regions, and returns the callback's result", async () => {
    const { time, client, stores, timers } = await makeWarmSimulation(["m"]);
    const call = client.transaction(async (tx) => {
      const before = tx.get("a");
      tx.delete("a");
      tx.put("y", "");
      tx.put("z", "1", { ttlMs: 60_000 });
      (await tx.get("z"))?.fill(0);
      return [await before, ...(await tx.multiGet(["z", "a", "y", "b"]))].map((value) => value?.toString());
    });
    assert.deepEqual(await time.finish(call), ["0", "1", undefined, "", undefined]);
    assert.ok((await time.finish(client.ttl("z")))! <= 60_000);
    await time.advance(100);
    assert.deepEqual([await stores.data(), timers.size], [{ y: "", z: "1" }, 0]);
  });

  it("writes nothing if the callback throws, and sends no command if it only reads", async () => {
    const { time, client, proxy } = await makeWarmSimulation(["m"]);
    const [error, before] = [new Error("mine"), proxy.seen.length];
    const failing = client.transaction((tx) => increment(tx).then(() => Promise.reject(error)));
    await assert.rejects(time.finish(failing), (thrown) => thrown === error);
    await time.finish(client.transaction((tx) => tx.multiGet(["a", "z"])));
    assert.ok(proxy.seen.slice(before).every(({ command }) => command === undefined));
  });

  for (const key of ["a", "absent"])
    it(`runs again each time that a key it only read (${key}) is written, even with the same value`, async () => {
      const { time, client } = await makeWarmSimulation(["m"]);
      let runs = 0;
      const call = client.transaction(async (tx) => {
        await tx.get(key);
        if (++runs < 8) await client.put(key, "0");
        tx.put("z", String(runs));
      });
      await time.finish(call);
      assert.equal(String(await time.finish(client.get("z"))), "8");
    });

  for (const bytes of [1, 70_000])
    it(`never shows half of another transaction, even to a callback that catches errors (${bytes} bytes) @slow`, async () => {
      const { time, client } = await makeSimulation(["m"]);
      const setBoth = (value: string) => client.atomic().put("a", value.repeat(bytes)).put("z", value).commit();
      await time.finish(setBoth("1"));
      const seen: string[] = [];
      const call = client.transaction(async (tx) => {
        const first = String(await tx.get("a"))[0]!;
        if (seen.length === 0) await setBoth("2");
        seen.push(first + (await tx.get("z").then(String, () => " refused")));
        await tx.get("other").catch(() => undefined);
        return seen.at(-1);
      });
      assert.equal(await time.finish(call), "22");
      assert.deepEqual(seen, ["1 refused", "22"]);
    });

  it("does not run again after a commit whose outcome is unknown", async () => {
    const { time, client, proxy, stores } = await makeWarmSimulation();
    proxy.intercept = ({ command }) => (command ? "apply-and-drop" : "serve");
    const { code, details } = await rejection(time.finish(client.transaction(increment, { timeoutMs: 3_000 })));
    assert.deepEqual([code, details.maybeApplied, await stores.data()], ["DEADLINE_EXCEEDED", true, { a: "1" }]);
  });

  it("ends a hanging callback at its timeout or signal", async () => {
    const { time, client, stores } = await makeWarmSimulation();
    const controller = new AbortController();
    time.plan(200, () => controller.abort());
    for (const [options, expected] of [
      [{ timeoutMs: 100 }, "DEADLINE_EXCEEDED"],
      [{ signal: controller.signal }, "CANCELLED"],
    ] as const) {
      const { code, details } = await rejection(
        time.finish(
          client.transaction((tx) => increment(tx).then(forever), options),
          150,
        ),
      );
      assert.deepEqual([code, details.maybeApplied], [expected, false]);
    }
    await assert.rejects(
      client.transaction(() => assert.fail(), { signal: controller.signal }),
      { code: "CANCELLED" },
    );
    assert.deepEqual(await stores.data(), { a: "0" });
  });

  it("backs off from endless conflicts without a reservation, and names the key at its timeout", async () => {
    const { time, client, proxy } = await makeWarmSimulation();
    proxy.intercept = ({ operation }) =>
      operation.read?.kind === ReadKind.READ_RESERVE ? wireError("PERMISSION_DENIED") : "serve";
    const call = client.transaction((tx) => increment(tx).then(() => client.put("a", "0")), { timeoutMs: 500 });
    await assert.rejects(time.finish(call), {
      message: /timed out after 500 ms, in retry 1\d after a conflict on key "a"/,
    });
  });

  it("commits only while a checked lock is held", async () => {
    const { time, client } = await makeWarmSimulation(["m"]);
    const lock = client.lock("z", { leaseMs: 10_000 });
    await time.finish(lock.lock());
    const grant = { key: "z", fencingToken: lock.fencingToken };
    const run = () => time.finish(client.transaction((tx) => increment(tx).then(() => tx.checkLock(grant))));
    await run();
    await time.finish(lock.unlock());
    await assert.rejects(run(), { code: "LOCK_LOST" });
    assert.equal(String(await time.finish(client.get("a"))), "1");
  });

  it("refuses misuse, and says why", async () => {
    const { time, client } = await makeWarmSimulation();
    const ended = await time.finish(client.transaction((tx) => tx));
    assert.throws(() => ended.put("a", "1"), /after its callback had ended/);
    const tooMany = Array.from({ length: 1_025 }, (_, i) => `k${i}`);
    const refused = (message: RegExp, ...args: Parameters<typeof client.transaction>) =>
      assert.rejects(time.finish(client.transaction(...args)), { message });
    await refused(/returned before its reads/, (tx) => void tx.get("a"));
    await refused(/1025 keys/, (tx) => tx.multiGet(tooMany));
    await refused(/transaction: 1025 keys/, (tx) => tooMany.forEach((key) => tx.delete(key)));
    await refused(/expected a function/, [] as never);
    await refused(/maxRetries is not supported/, increment, { maxRetries: 1 } as never);
    await refused(/version is not supported/, (tx) => tx.put("a", "1", { version: "v1-1" } as never));
  });

  it("commits a slow callback beside a fast one that never pauses @slow", async () => {
    const { time, connect } = await makeTimedSimulation([]);
    const state = { isDone: false, runs: 0 };
    const fast = (async (kv) => {
      while (!state.isDone) await kv.transaction(increment);
    })(connect());
    const slow = connect().transaction(async (tx) => {
      state.runs++;
      await increment(tx);
      await sleep(time.scheduler, 200);
    });
    await time.finish(Promise.all([fast, slow.finally(() => (state.isDone = true))]));
    assert.ok(state.runs <= 3, `${state.runs} runs`);
  });

  it("finishes a long chain of reads while puts keep changing the first key @slow", async () => {
    const { time, connect } = await makeTimedSimulation(["m"]);
    const [kv, state] = [connect(), { isDone: false }];
    const writer = (async () => {
      while (!state.isDone) await kv.put("a", "1");
    })();
    const reader = kv.transaction(async (tx) => {
      for (const key of "anopqrstuvwxyz") await tx.get(key);
    });
    await time.finish(Promise.all([writer, reader.finally(() => (state.isDone = true))]), 1_000);
  });

  it("waits about a second for a transaction that hangs in its turn, which delays no put", async () => {
    const { time, connect } = await makeTimedSimulation([]);
    const kv = connect();
    let runs = 0;
    const hanging = kv.transaction((tx) => increment(tx).then(() => (++runs === 1 ? kv.put("a", "0") : forever())), {
      timeoutMs: 2_000,
    });
    await time.until("its second run", () => runs === 2);
    const beginMs = time.nowMs;
    await time.finish(kv.put("a", "0"), 10);
    await time.finish(kv.transaction(increment), 1_200);
    assert.ok(time.nowMs - beginMs > 900);
    await assert.rejects(time.finish(hanging), { code: "DEADLINE_EXCEEDED" });
  });
});
