import assert from "node:assert/strict";
import { inspect } from "node:util";
import type { InteractiveTransaction, KeyEntry } from "@rhea/client";
import { makeSimulation } from "./testing/simulation.js";

const [SHORT, HOUR, KEEP] = [{ ttlMs: 8_000 }, { ttlMs: 3_600_000 }, { keepTtl: true }];

async function start(...how: Parameters<typeof makeSimulation>) {
  const sim = await makeSimulation(...how);
  const kv = sim.client;
  const finish = <T>(call: Promise<T>): Promise<T> => sim.time.finish(call);
  await finish(kv.put("k", "old", SHORT));
  /** How often a callback runs if "k" is renewed before its first commit. It also writes "z". */
  const runsBesideRenewal = async (callback: (tx: InteractiveTransaction) => unknown): Promise<number> => {
    await finish(kv.put("k", "old", SHORT));
    let runs = 0;
    await finish(
      kv.transaction(async (tx) => {
        await callback(tx);
        tx.put("z", "");
        if (++runs === 1) await kv.renew("k", HOUR);
      }),
    );
    return runs;
  };
  const secondsLeft = async (key = "k") => Math.round(((await finish(kv.ttl(key))) ?? NaN) / 1_000);
  return { ...sim, kv, finish, runsBesideRenewal, secondsLeft };
}

const READS: readonly ((tx: InteractiveTransaction) => Promise<KeyEntry | undefined>)[] = [
  (tx) => tx.getEntry("k"),
  async (tx) => (await tx.scan({ prefix: "k", returnValue: false }))[0],
  async (tx) => (await tx.reverseScan({ prefix: "k", limit: 1 }))[0],
];

for (const [where, splitKeys] of Object.entries({ "in one region": [], "across regions": ["m"] }))
  describe(`TTLs in a transaction ${where}`, () => {
    it("keep a renewal that follows their read @slow", async () => {
      const { runsBesideRenewal, secondsLeft } = await start(splitKeys);
      for (const read of READS) {
        const updates = await runsBesideRenewal(async (tx) => tx.put("k", "new", { ttlMs: (await read(tx))?.ttlMs }));
        assert.deepEqual([updates, await secondsLeft()], [2, 3_600]);
        const deletes = await runsBesideRenewal(
          async (tx) => ({ ...(await read(tx)) }).ttlMs! < 60_000 && tx.delete("k"),
        );
        assert.deepEqual([deletes, await secondsLeft()], [2, 3_600]);
      }
      assert.equal(
        await runsBesideRenewal(async (tx) => tx.put("cart", "", { ttlMs: (await tx.getEntry("k"))?.ttlMs })),
        2,
      );
      assert.equal(await secondsLeft("cart"), 3_600);
    });

    it("let a renewal pass if they are only listed, or not used", async () => {
      const { runsBesideRenewal } = await start(splitKeys);
      assert.equal(
        await runsBesideRenewal(async (tx) => tx.put("list", JSON.stringify(await tx.scan({ prefix: "k" })))),
        1,
      );
      for (const read of READS)
        assert.equal(await runsBesideRenewal(async (tx) => tx.delete((await read(tx))!.key)), 1);
    });

    it("are kept with their renewals, without a second run", async () => {
      const { kv, finish, runsBesideRenewal, secondsLeft } = await start(splitKeys);
      assert.equal(await runsBesideRenewal(async (tx) => tx.put("k", `${String(await tx.get("k"))}er`, KEEP)), 1);
      assert.deepEqual([String(await finish(kv.get("k"))), await secondsLeft()], ["older", 3_600]);
    });

    it("are kept as earlier writes of the transaction have left them", async () => {
      const { kv, finish, secondsLeft } = await start(splitKeys);
      const write = (tx: Pick<InteractiveTransaction, "put" | "delete">): void => {
        tx.put("a", "", HOUR);
        tx.delete("b");
        for (const key of "bz") tx.put(key, "");
        for (const key of "abkkz") tx.put(key, "new", KEEP);
      };
      const wanted = [3_600, Infinity, 8, Infinity];
      const inCallback = async (tx: InteractiveTransaction): Promise<void> => {
        write(tx);
        for (const entries of [await tx.scan(), await Promise.all(["a", "b", "k", "z"].map((key) => tx.getEntry(key)))])
          assert.deepEqual(
            entries.map((entry) => Math.round((entry?.ttlMs ?? Infinity) / 1_000)),
            wanted,
          );
      };
      const atomic = kv.atomic();
      write(atomic);
      for (const commit of [() => atomic.commit(), () => kv.transaction(inCallback)]) {
        for (const key of "ab") await finish(kv.put(key, "", SHORT));
        await finish<unknown>(commit());
        for (const [at, key] of ["a", "b", "k", "z"].entries()) assert.equal(await secondsLeft(key), wanted[at], key);
      }
    });

    it("pass checkTtl only up to its bound, with or without a write", async () => {
      const { kv, finish } = await start(splitKeys);
      await finish(kv.put("forever", ""));
      for (const [key, maxTtlMs, ok] of [
        ["k", 8_000, true],
        ["k", 7_000, false],
        ["forever", 8_000, false],
        ["absent", 8_000, false],
      ] as const)
        for (const transaction of [kv.atomic(), kv.atomic().put("z", "")])
          assert.equal((await finish(transaction.checkTtl(key, maxTtlMs).commit())).ok, ok, `${key} ${maxTtlMs}`);
    });
  });

describe("a transaction's entry with a TTL", () => {
  it("compares, prints, clones and changes like a plain object", async () => {
    const { kv, finish } = await start();
    const entry = await finish(kv.transaction((tx) => tx.getEntry("k")));
    assert.deepEqual(entry, { ...entry });
    assert.match(inspect(entry), /ttlMs: \d+/);
    assert.equal(structuredClone(entry).ttlMs, entry.ttlMs);
    assert.equal(Object.assign(entry, { ttlMs: 5 }).ttlMs, 5);
  });
});

describe("a put with keepTtl", () => {
  it("gives a new version, and leaves the expiry", async () => {
    const { kv, finish, time, secondsLeft } = await start();
    await time.advance(3_000);
    const { version } = await finish(kv.putEntry("k", "1", KEEP));
    await finish(kv.put("k", "2", { ...KEEP, version }));
    await assert.rejects(finish(kv.put("k", "3", { ...KEEP, version })), { code: "CONDITION_FAILED" });
    await finish(kv.batch([{ type: "put", key: "k", value: "4", ...KEEP }], HOUR));
    assert.deepEqual([String(await finish(kv.get("k"))), await secondsLeft()], ["4", 5]);
    await time.advance(5_010);
    assert.equal(await finish(kv.get("k")), undefined);
  });

  it("is refused where it would be ignored, as is a wrong bound", async () => {
    const { kv, finish } = await start();
    const entry = { key: "k", value: "", ...KEEP };
    for (const call of [
      () => kv.put("k", "", { ...KEEP, ...SHORT }),
      () => kv.put("k", "", { keepTtl: "yes" as never }),
      () => kv.getAndPut("k", "", KEEP as never),
      () => kv.putAll([entry]),
      () => kv.batch([{ type: "getAndPut", ...entry }]),
      () =>
        kv
          .atomic()
          .put("k", "")
          .commit(KEEP as never),
    ])
      await assert.rejects(finish<unknown>(call()), { code: "INVALID_ARGUMENT", message: /keepTtl/ });
    for (const ms of [undefined, 0, 1.5, Infinity, "5"])
      assert.throws(() => kv.atomic().checkTtl("k", ms as never), /maxTtlMs/);
  });
});
