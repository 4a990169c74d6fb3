import assert from "node:assert/strict";
import { mock } from "node:test";
import { ClassicLevel } from "classic-level";
import { randomBytes } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { folderPerTest } from "@rhea/testkit";
import { describeKvEngine } from "../testing/engine-suite.js";
import type { KvEngine } from "../kv/engine.js";
import { writeRows } from "../testing/kv-rows.js";
import { openLevelKv } from "./leveldb-engine.js";

describeKvEngine("leveldb", (directory) => openLevelKv({ directory }));

describe("leveldb engine", () => {
  const inFolder = folderPerTest();

  it("compacts into small tables, which the log's fsync does not wait long for @slow", async () => {
    const directory = inFolder();
    const engine = await openLevelKv({ directory });
    for (let round = 0; round < 2; round++) {
      const batch = engine.batch();
      for (let i = 0; i < 100; i++) batch.put(`k${i}`, randomBytes(64 << 10));
      await engine.write(batch);
      await engine.reclaim("", "");
    }
    await engine.close();
    const largest = Math.max(...readdirSync(directory).map((name) => statSync(join(directory, name)).size));
    assert.equal(Math.round(largest / 2 ** 20), 2);
  });

  it("counts level 0 a few times for each write buffer, and reports little headroom once it fills", async () => {
    const engine = await openLevelKv({ directory: inFolder(), writeBufferBytes: 1 << 20 });
    const write = (bytes: number) => writeRows(engine, { k: Buffer.alloc(bytes) });
    const { mock: counts } = mock.method(ClassicLevel.prototype, "getProperty");
    try {
      for (let i = 0; i < 10; i++) await write(100);
      assert.deepEqual([engine.headroomBytes?.(), counts.callCount()], [Infinity, 1]);
      counts.mockImplementation(() => "9");
      await write(128 << 10);
      assert.equal(engine.headroomBytes?.(), 2 << 20);
    } finally {
      counts.restore();
      await engine.close();
    }
  });

  it("leaves threads for the disk while many iterators scan over deleted keys @slow", async () => {
    const directory = inFolder();
    const engine = await openLevelKv({ directory });
    const batch = engine.batch();
    for (let i = 0; i < 50_000; i++) batch.delete(`k${i}`);
    await engine.write(batch);
    let finished = 0;
    const walks = Array.from({ length: 64 }, async () => {
      const iterator = engine.iterate({ start: "", end: "" });
      assert.deepEqual(await iterator.next(1), []);
      finished++;
      await iterator.close();
    });
    await stat(directory);
    const before = finished;
    await Promise.all(walks);
    await engine.close();
    assert.ok(before < 40, `the disk was asked only after ${before} walks`);
  });

  it("refuses a directory that is open elsewhere with LOCKED", async () => {
    const directory = inFolder();
    const engine = await openLevelKv({ directory });
    await assert.rejects(openLevelKv({ directory }), { name: "RheaError", code: "LOCKED" });
    await engine.close();
  });

  describe("with rows that were read", () => {
    let engine: KvEngine;
    const read = (key = "a") => engine.get(key)?.toString("latin1");
    const write = (rows: Record<string, string | undefined>) => writeRows(engine, rows);

    beforeEach(async () => {
      engine = await openLevelKv({ directory: inFolder() });
      await write({ a: "old" });
      assert.equal(read(), "old");
    });
    afterEach(() => engine.close());

    it("answers from memory: a small row once it is written, a larger one once it is read", async () => {
      await write({ small: "x".repeat(512), large: "x".repeat(513) });
      const lookups = mock.method(ClassicLevel.prototype, "getSync").mock;
      try {
        const seen = ["small", "large", "large"].map((key) => `${read(key)?.length} ${lookups.callCount()}`);
        assert.deepEqual(seen, ["512 0", "513 1", "513 1"]);
      } finally {
        lookups.restore();
      }
    });

    for (const [what, change, expected] of [
      ["a put", () => write({ a: "new" }), "new"],
      ["a put that is too large to keep", () => write({ a: "x".repeat(20_000) }), "x".repeat(20_000)],
      ["a delete", () => write({ a: undefined }), undefined],
      ["a range was cleared", () => engine.clearRange("a", "b"), undefined],
    ] as const) {
      it(`shows no old row after ${what}, though it was read meanwhile`, async () => {
        const changed = change();
        read();
        await changed;
        assert.equal(read(), expected);
      });
    }

    it("agrees with LevelDB after overlapping writes of one key", async () => {
      for (let round = 0; round < 10; round++) {
        await Promise.all(["1", "2", "3", "4"].map((a) => write({ a }).then(() => read())));
        const snapshot = engine.snapshot();
        assert.deepEqual(engine.get("a"), snapshot.get("a"));
        await snapshot.close();
      }
    });

    it("shows a batch's cached and uncached rows together", async () => {
      const written = write({ a: "new", b: "new" });
      // Without yielding to the event loop, so that LevelDB has the batch before its callback runs.
      while (read("b") === undefined) await Promise.resolve();
      assert.equal(read(), "new");
      await written;
    });

    it("shows a large batch's rows together while they enter the cache in slices", async () => {
      const rowsOf = (value: string) => Object.fromEntries(Array.from({ length: 4_000 }, (_, i) => [`k${i}`, value]));
      await write(rowsOf("old"));
      const written = write(rowsOf("new")).then(() => true);
      const seen = new Set<string>();
      do seen.add(`${read("k0")} ${read("k3999")}`);
      while (!(await Promise.race([written, setImmediate(false)])));
      assert.ok(seen.has("new new") && !seen.has("new old"), [...seen].join());
      assert.deepEqual([read("k0"), read("k3999")], ["new", "new"]);
    });

    it("tells keys of one length apart, short and long, within one batch", async () => {
      const keys = [1, 63, 64, 65].flatMap((length) => ["\x00", "\xff"].map((last) => last.padStart(length, "k")));
      await write(Object.fromEntries(keys.map((key) => [key, key])));
      assert.deepEqual(
        keys.map((key) => read(key)),
        keys,
      );
    });

    it("refuses them once it is closed, like all others", async () => {
      await engine.close();
      for (const key of ["b", "a"]) assert.throws(() => read(key), { name: "RheaError" }, key);
    });
  });
});
