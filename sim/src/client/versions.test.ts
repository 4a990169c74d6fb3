import assert from "node:assert/strict";
import { makeSimulation } from "./testing/simulation.js";

const FAILED = { code: "CONDITION_FAILED" };

async function start(...how: Parameters<typeof makeSimulation>) {
  const sim = await makeSimulation(...how);
  const run = <T>(work: Promise<T>): Promise<T> => sim.time.finish(work);
  const write = async (key: string, value: string | Buffer = "1"): Promise<string> => {
    await run(sim.client.put(key, value));
    return (await run(sim.client.getEntry(key)))!.version;
  };
  return { ...sim, kv: sim.client, run, write };
}

describe("a version as a condition", () => {
  it("lets one of several concurrent writers win, also in a client's first call", async () => {
    const { run, write, makeClient } = await start();
    const [version, kv] = [await write("a"), makeClient()];
    const results = await run(Promise.allSettled([1, 2, 3].map(() => kv.put("a", "1", { version }))));
    assert.deepEqual(results.map(({ status }) => status).sort(), ["fulfilled", "rejected", "rejected"]);
  });

  it("fails once the key was deleted, recreated or has expired", async () => {
    const { kv, run, write, time } = await start();
    const version = await write("a");
    await assert.rejects(run(kv.put("a", "2", { version: null })), { ...FAILED, message: /"a" exists/ });
    await run(kv.delete("a", { version }));
    await assert.rejects(run(kv.put("a", "2", { version })), FAILED);
    await run(kv.put("a", "1", { version: null, ttlMs: 500 }));
    await assert.rejects(run(kv.delete("a", { version })), FAILED);
    const entry = (await run(kv.getEntry("a")))!;
    assert.deepEqual([String(entry.key), String(entry.value), entry.ttlMs! <= 500], ["a", "1", true]);
    await time.advance(600);
    await assert.rejects(run(kv.put("a", "2", { version: entry.version })), FAILED);
    assert.equal(await run(kv.getEntry("a")), undefined);
  });

  it("fails if it comes from another cluster", async () => {
    const { kv, run, write } = await start();
    const version = (await write("a")).replace("v1-", "v2-");
    await assert.rejects(run(kv.put("a", "2", { version })), FAILED);
    assert.equal((await run(kv.atomic().check("a", { version }).commit())).ok, false);
  });

  it("holds for the puts and deletes of a batch", async () => {
    const { kv, run, write, stores } = await start();
    const put = { type: "put", key: "a", value: "2", version: await write("a") } as const;
    const unset = { ...put, value: "4", version: undefined as never };
    const results = await run(kv.batch([put, { ...put, value: "3" }, unset, { ...put, type: "delete" }]));
    assert.deepEqual(
      results.map(({ status }) => status),
      ["fulfilled", "rejected", "rejected", "rejected"],
    );
    assert.deepEqual(await stores.data(), { a: "2" });
  });

  it("is refused where apply would have to read too much @slow", async function () {
    this.timeout(120_000);
    const { kv, run, write } = await start(["m"]);
    const transaction = kv.atomic();
    for (const key of "abcdef") transaction.check(key, { version: await write(key, Buffer.alloc(6 << 20)) });
    for (const key of ["g", "z"])
      await assert.rejects(run(transaction.put(key, "1").commit()), {
        code: "BATCH_TOO_LARGE",
        message: /whose versions/,
      });
  });
});

for (const splitKeys of [[], ["g", "p"]])
  describe(`checks in ${splitKeys.length + 1} regions`, function () {
    this.timeout(60_000);

    it("pass for a lock only while that grant lasts", async () => {
      const { kv, run, time, stores } = await start(splitKeys);
      for (const name of ["a", "z"]) {
        const lock = kv.lock(name, { leaseMs: 1_000, watchdog: false });
        const guarded = (value: string) => kv.atomic().checkLock(lock).put(name, value).put("i", value);
        const isRefused = async (transaction = guarded("lost")) =>
          assert.deepEqual((await run(transaction.commit())).failedCheck, { index: 0, key: Buffer.from(name) });
        await isRefused();
        await run(lock.lock());
        assert.equal((await run(guarded("1").commit())).ok, true);
        const ofFirstGrant = guarded("lost");
        await run(lock.unlock());
        await isRefused();
        await run(lock.lock());
        await isRefused(ofFirstGrant);
        assert.equal((await run(guarded("2").commit())).ok, true);
        await time.advance(1_100);
        await isRefused();
      }
      assert.deepEqual(await stores.data(), { a: "2", i: "2", z: "2" });
      const leadership = await run(kv.elect("e").campaign("me"));
      assert.equal((await run(kv.atomic().checkLock(leadership).get("z").commit())).ok, true);
    });

    it("give the same results without a write, and then send no command", async () => {
      const { kv, run, write, proxy } = await start(splitKeys);
      const version = await write("a");
      await write("i", "");
      const commands = () => proxy.seen.filter(({ command }) => command).length;
      const conditions = [undefined, "", "1", { version }, { version: null }];
      for (const key of ["a", "i", "z"])
        for (const [at, condition] of conditions.entries()) {
          const transaction = kv
            .atomic()
            .get("z")
            .check(key, condition)
            .check("b", at === 1 ? "" : undefined)
            .get("i")
            .get("a")
            .get("a");
          const before = commands();
          const read = await run(transaction.commit());
          assert.equal(commands(), before);
          assert.deepEqual(read, await run(transaction.delete("y").commit()));
          assert.ok(commands() > before);
        }
    });

    it("keep their limits without a write @slow", async () => {
      const { kv, run, write } = await start(splitKeys);
      const large = Buffer.alloc(5 << 20);
      const version = await write("a", large);
      await write("z", Buffer.alloc(1 << 20));
      assert.equal((await run(kv.atomic().check("a", { version }).get("z").commit())).values[0]?.length, 1 << 20);
      for (const transaction of [
        kv.atomic().get("a"),
        kv.atomic().get("z").get("z"),
        kv.atomic().check("b", large).check("y", large),
      ])
        await assert.rejects(run(transaction.commit()), { code: "BATCH_TOO_LARGE" });
    });

    it("name the one that failed", async () => {
      const { kv, run, write } = await start(splitKeys);
      const keys = ["i", "z", "b", "h", "a"];
      const versions: string[] = [];
      for (const key of keys) versions.push(await write(key));
      for (const isWriting of [false, true])
        for (const index of [...keys.keys(), -1]) {
          const transaction = isWriting ? kv.atomic().get("a").put("c", "1") : kv.atomic().get("a");
          for (const [at, key] of keys.entries())
            transaction.check(key, { version: at === index ? "v1-zz" : versions[at]! });
          const { ok, failedCheck } = await run(transaction.commit());
          assert.deepEqual(
            [ok, failedCheck],
            index < 0 ? [true, undefined] : [false, { index, key: Buffer.from(keys[index]!) }],
          );
        }
    });
  });
