import assert from "node:assert/strict";
import type { RheaClient, TtlOptions } from "@rhea/client";
import { sleep } from "@rhea/common";
import { compileProcedures } from "@rhea/store";
import { makeSimulation } from "./testing/simulation.js";

const text = `export const name = "set", version = 1;
  export function run(keys, args) {
    for (const key of keys) {
      if (args === "delete") key.delete();
      if (args === "twice") key.put("", { ttlMs: 60000 });
      key.put("new", Number(args) > 0 ? { ttlMs: Number(args) } : {});
    }
  }`;
const procedures = compileProcedures([{ file: "set.mjs", text }]);
const KEYS = ["a", "z"];
const set = (kv: RheaClient, args: unknown) => kv.execute({ name: "set", version: 1, keys: KEYS, args: String(args) });

type Update = (kv: RheaClient, options: TtlOptions) => Promise<unknown>;
const each =
  (update: (kv: RheaClient, key: string, options: TtlOptions) => Promise<unknown>): Update =>
  (kv, options) =>
    Promise.all(KEYS.map((key) => update(kv, key, options)));

/** Each writes both keys. */
const UPDATES: Record<string, Update> = {
  compareAndPut: each((kv, key, options) => kv.compareAndPut(key, "old", "new", options)),
  getAndPut: each((kv, key, options) => kv.getAndPut(key, "new", options)),
  merge: each((kv, key, options) => kv.merge(key, "new", options)),
  batch: each((kv, key, options) => kv.batch([{ type: "getAndPut", key, value: "new", ...options }])),
  "a put with a version": each(async (kv, key, options) =>
    kv.put(key, "new", { ...options, version: (await kv.getEntry(key))!.version }),
  ),
  compareAndPutAll: (kv, options) =>
    kv.compareAndPutAll(
      KEYS.map((key) => ({ key, expect: "old", update: "new" })),
      options,
    ),
  "atomic with a check or get": (kv, options) =>
    kv.atomic().put("a", "new", options).put("z", "new", options).check("a", "old").get("z").commit(),
  "atomic with a range check": async (kv, options) => {
    const { rangeToken = "" } = await kv.scanPage({ forTransaction: true });
    return kv.atomic().checkRange(rangeToken).put("a", "new", options).put("z", "new", options).commit();
  },
  "a transaction that gets": (kv, options) =>
    kv.transaction(async (tx) => {
      await tx.multiGet(KEYS);
      for (const key of [...KEYS, ...KEYS]) tx.put(key, "new", options);
    }),
  "a transaction that scans": (kv, options) =>
    kv.transaction(async (tx) => {
      for (const { key } of await tx.scan()) tx.put(key, "new", options);
    }),
  "a procedure": (kv, { ttlMs }) => set(kv, ttlMs),
};

for (const [where, splitKeys] of Object.entries({ "in one region": [], "across regions": ["m"] }))
  describe(`the TTLs of keys ${where}`, () => {
    async function start() {
      const sim = await makeSimulation(splitKeys, {}, 3, { proceduresOf: () => procedures });
      const [kv, { time }] = [sim.client, sim];
      const fill = () => time.finish(kv.putAll(KEYS.map((key) => ({ key, value: "old", ttlMs: 8_000 }))));
      /** The seconds that the keys have left after a write, 1 s into a TTL of 8 s. */
      const after = async (write: () => Promise<unknown>): Promise<number[]> => {
        await fill();
        await time.advance(1_000);
        await time.finish(write());
        const entries = await time.finish(kv.scan());
        for (const { value } of entries) assert.match(String(value), /new$/);
        return entries.map(({ ttlMs = Infinity }) => Math.round(ttlMs / 1_000));
      };
      return { ...sim, kv, fill, after };
    }

    for (const [name, update] of Object.entries(UPDATES))
      it(`are kept by ${name}, unless it names another or none`, async () => {
        const { kv, after } = await start();
        assert.deepEqual(await after(() => update(kv, {})), [7, 7]);
        assert.deepEqual(await after(() => update(kv, { ttlMs: 60_000 })), [60, 60]);
        assert.deepEqual(await after(() => update(kv, { ttlMs: Infinity })), [Infinity, Infinity]);
        if (name !== "a procedure")
          assert.deepEqual(await after(() => update(kv, { keepTtl: false })), [Infinity, Infinity]);
      });

    it("are cleared by plain puts", async () => {
      const { kv, after } = await start();
      for (const write of [
        () => each((client, key) => client.put(key, "new"))(kv, {}),
        () => kv.putAll(KEYS.map((key) => ({ key, value: "new" }))),
        () => kv.atomic().check("other", undefined).put("a", "new").put("z", "new").commit(),
        () => kv.transaction((tx) => KEYS.map((key) => tx.putEntry(key, "new"))),
      ])
        assert.deepEqual(await after(write), [Infinity, Infinity]);
    });

    it("are in a procedure as its earlier writes have left them", async () => {
      const { kv, after } = await start();
      assert.deepEqual(await after(() => set(kv, "delete")), [Infinity, Infinity]);
      assert.deepEqual(await after(() => set(kv, "twice")), [60, 60]);
    });

    it("are not prolonged by the time that repeated procedures hold their keys", async () => {
      const { kv, time, stores, after } = await start();
      const repeat = async () => {
        for (let round = 0; round < 10; round++) {
          stores.delayResolves(300);
          await Promise.all([set(kv, ""), sleep(time.scheduler, 300)]);
        }
      };
      assert.deepEqual(await after(repeat), [4, 4]);
    });

    it("cannot be kept by keepTtl once they have ended, which then writes nothing", async () => {
      const { kv, time, fill } = await start();
      await fill();
      await time.advance(8_010);
      const keep = { keepTtl: true };
      for (const write of [
        () => kv.put("a", "", keep),
        () => kv.atomic().put("a", "", keep).put("z", "").commit(),
        () => kv.atomic().put("a", "").put("z", "", keep).commit(),
        () => kv.atomic().delete("a").put("a", "", keep).commit(),
        () => kv.transaction(async (tx) => tx.put("a", String(await tx.get("a")), keep)),
      ])
        await assert.rejects(time.finish<unknown>(write()), { code: "NOT_FOUND", message: /keepTtl/ });
      assert.deepEqual(await time.finish(kv.scan()), []);
    });

    it("make a callback run again if keepTtl fails after a stale read", async () => {
      const { kv, time, fill } = await start();
      await fill();
      const updating = kv.transaction(async (tx) => {
        if ((await tx.get("z")) === undefined) return "gone";
        await kv.deleteAll(KEYS);
        tx.put("a", "new", { keepTtl: true });
        return "written";
      });
      assert.equal(await time.finish(updating), "gone");
    });
  });
