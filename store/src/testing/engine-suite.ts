/** The suite that every key-value engine must pass. Called by a mocha test of the engine; not a test by itself. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { folderPerTest } from "@rhea/testkit";
import type { KvEngine, KvIterator, KvRange } from "../kv/engine.js";
import { readRows, writeRows } from "./kv-rows.js";

/** Declares the tests. `open` opens the engine in a directory, also again after a close. */
export function describeKvEngine(name: string, open: (directory: string) => Promise<KvEngine>): void {
  describe(`key-value engine: ${name}`, () => {
    let engine: KvEngine;
    beforeEach(async () => (engine = await open(inFolder())));
    afterEach(() => engine.close());
    const inFolder = folderPerTest();

    const put = (rows: Parameters<typeof writeRows>[1]) => writeRows(engine, rows);

    it("reads back what a batch wrote and nothing else", async () => {
      await put({ a: "1", b: "" });
      assert.equal(engine.get("a")?.toString(), "1");
      assert.equal(engine.get("b")?.length, 0);
      assert.equal(engine.get("c"), undefined);
    });

    it("forgets what it has read of the keys of a very large batch", async function () {
      this.timeout(30_000);
      await put({ k0: "old", k39999: "old" });
      const read = () => ["k0", "k39999"].map((key) => engine.get(key)?.toString());
      assert.deepEqual(read(), ["old", "old"]);
      await put(Object.fromEntries(Array.from({ length: 40_000 }, (_, n) => [`k${n}`, "new"])));
      assert.deepEqual(read(), ["new", "new"]);
    });

    it("lets a snapshot read only its ranges", async () => {
      await put({ a: "1", c: "2", e: "3" });
      const snapshot = engine.snapshot(["ef", "ab", "bd"].map(([start = "", end = ""]) => ({ start, end })));
      await put({ a: "new", c: "new", e: "new" });
      assert.deepEqual(await rowsOf(snapshot.iterate({ start: "a", end: "d" })), ["a=1", "c=2"]);
      assert.equal(snapshot.get("e")?.toString(), "3");
      assert.throws(() => snapshot.get("d"), /outside its ranges/);
      assert.throws(() => snapshot.iterate({ start: "c", end: "f" }), /outside its ranges/);
      await snapshot.close();
    });

    it("applies the operations of a batch in order", async () => {
      const batch = engine.batch();
      batch.put("k", Buffer.from("1"));
      batch.delete("k");
      batch.put("k", Buffer.from("2"));
      batch.put("gone", Buffer.from("x"));
      batch.delete("gone");
      await engine.write(batch);
      assert.equal(engine.get("k")?.toString(), "2");
      assert.equal(engine.get("gone"), undefined);
    });

    it("orders keys as unsigned bytes, binary ones included", async () => {
      const keys = ["\x00", "\x00\x00", "a", "a\x00", "aa", "\x7f", "\x80", "\xff", "\xff\xff"];
      await put(Object.fromEntries(keys.map((key) => [key, key])));
      assert.deepEqual(await keysOf(engine.iterate({ start: "", end: "" })), keys);
      assert.deepEqual(await keysOf(engine.iterate({ start: "", end: "", reverse: true })), keys.toReversed());
    });

    it("bounds a scan at start (inclusive) and end (exclusive), both ways", async () => {
      await put({ a: "", b: "", c: "", d: "" });
      assert.deepEqual(await keysOf(engine.iterate({ start: "b", end: "d" })), ["b", "c"]);
      assert.deepEqual(await keysOf(engine.iterate({ start: "b", end: "d", reverse: true })), ["c", "b"]);
      assert.deepEqual(await keysOf(engine.iterate({ start: "bb", end: "bc" })), []);
    });

    it("scans the state of the moment the scan was begun", async () => {
      await put({ a: "1", b: "1" });
      const iterator = engine.iterate({ start: "", end: "" });
      await put({ a: "2", b: undefined, c: "2" });
      assert.deepEqual(await rowsOf(iterator), ["a=1", "b=1"]);
    });

    it("keeps a snapshot's state while the engine moves on", async () => {
      await put({ a: "1" });
      const snapshot = engine.snapshot();
      await put({ a: "2", b: "2" });
      assert.equal(snapshot.get("a")?.toString(), "1");
      assert.equal(snapshot.get("b"), undefined);
      assert.deepEqual(await rowsOf(snapshot.iterate({ start: "", end: "" })), ["a=1"]);
      await snapshot.close();
      assert.equal(engine.get("a")?.toString(), "2");
    });

    it("clears exactly the range, larger than one slice", async () => {
      const entries: Record<string, string> = { a: "stays", z: "stays" };
      for (let i = 0; i < 5_000; i++) entries[`m${String(i).padStart(5, "0")}`] = "x".repeat(20);
      await put(entries);
      await engine.clearRange("m", "n");
      assert.deepEqual(await keysOf(engine.iterate({ start: "", end: "" })), ["a", "z"]);
    });

    it("keeps what is there when the space of deleted rows is given back", async () => {
      await put({ a: "1", b: "2", c: "3" });
      await engine.clearRange("b", "c");
      await engine.reclaim("a", "");
      assert.deepEqual(await rowsOf(engine.iterate({ start: "", end: "" })), ["a=1", "c=3"]);
    });

    it("has everything again after a close and open", async () => {
      await put({ a: "1", b: "2" });
      await engine.clearRange("a", "b");
      await engine.close();
      engine = await open(inFolder());
      assert.deepEqual(await rowsOf(engine.iterate({ start: "", end: "" })), ["b=2"]);
    });

    it("keeps large values whole", async () => {
      const value = Buffer.alloc(6 << 20, 7);
      await put({ large: value });
      await engine.close();
      engine = await open(inFolder());
      assert.ok(engine.get("large")?.equals(value));
    });

    it("equals a model under random batches and scans", async function () {
      this.timeout(20_000);
      const key = fc.string({ unit: fc.constantFrom("a", "b", "\x00", "\xff"), maxLength: 3 });
      const operation = fc.tuple(key, fc.option(fc.string({ maxLength: 4, unit: "binary-ascii" })));
      const model = new Map<string, string>();
      await fc.assert(
        fc.property(
          fc.array(operation, { maxLength: 8 }),
          key,
          key,
          fc.boolean(),
          async (operations, x, y, reverse) => {
            const batch = engine.batch();
            for (const [k, v] of operations) {
              if (v === null) {
                batch.delete(k);
                model.delete(k);
              } else {
                batch.put(k, Buffer.from(v, "latin1"));
                model.set(k, v);
              }
            }
            await engine.write(batch);
            const [start, end] = x < y ? [x, y] : [y, x];
            assert.deepEqual(
              await rowsOf(engine.iterate({ start, end, reverse })),
              modelRows(model, { start, end, reverse }),
            );
          },
        ),
        { numRuns: 60 },
      );
    });
  });
}

function modelRows(model: ReadonlyMap<string, string>, range: KvRange): string[] {
  const rows = [...model]
    .filter(([key]) => key >= range.start && (range.end === "" || key < range.end))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => `${key}=${value}`);
  return range.reverse === true ? rows.reverse() : rows;
}

async function keysOf(iterator: KvIterator): Promise<string[]> {
  return (await readRows(iterator, 3)).map((row) => row.key);
}

async function rowsOf(iterator: KvIterator): Promise<string[]> {
  return (await readRows(iterator, 3)).map((row) => `${row.key}=${row.value.toString("latin1")}`);
}
