import assert from "node:assert/strict";
import { readdirSync, rmSync } from "node:fs";
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { describeKvEngine } from "../kv/engine-suite.js";
import { openLevelKv } from "./leveldb-engine.js";

describeKvEngine("leveldb", (directory) => openLevelKv({ directory }));

describe("leveldb engine", () => {
  const inFolder = folderPerTest();

  it("refuses tables whose file CURRENT is missing with CORRUPTION, and deletes none of them", async () => {
    const directory = inFolder();
    const engine = await openLevelKv({ directory });
    const batch = engine.batch();
    batch.put("a", Buffer.from("1"));
    await engine.write(batch);
    await engine.reclaim("", "");
    await engine.close();
    rmSync(join(directory, "CURRENT"));
    const before = readdirSync(directory);
    await assert.rejects(openLevelKv({ directory }), { code: "CORRUPTION" });
    assert.deepEqual(readdirSync(directory), before);
  });

  it("leaves threads for the disk while many iterators walk over deleted keys", async () => {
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
});
