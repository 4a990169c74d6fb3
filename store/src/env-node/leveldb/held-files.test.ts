import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { readlink } from "node:fs/promises";
import { basename } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { openLevelKv } from "../leveldb-engine.js";
import { HeldFiles } from "./held-files.js";

(process.platform === "linux" ? describe : describe.skip)("held files (only on Linux)", () => {
  const inFolder = folderPerTest();

  async function openFiles(): Promise<string[]> {
    const links = readdirSync("/proc/self/fd").map((fd) => readlink(`/proc/self/fd/${fd}`).catch(() => ""));
    const paths = (await Promise.all(links)).filter((path) => path.startsWith(inFolder()));
    return paths.map((path) => basename(path)).sort();
  }

  it("are the newest tables and logs, until they are deleted", async () => {
    const held = new HeldFiles(inFolder(), 3);
    for (const name of ["8.ldb", "9.ldb", "10.log", "11.ldb", "LOCK"]) writeFileSync(inFolder(name), "");
    await held.refresh();
    rmSync(inFolder("9.ldb"));
    assert.deepEqual(await openFiles(), ["10.log", "11.ldb", "9.ldb (deleted)"]);
    await held.refresh();
    assert.deepEqual(await openFiles(), ["10.log", "11.ldb", "8.ldb"]);
    await held.close();
    await held.refresh();
    assert.deepEqual(await openFiles(), []);
  });

  it("include every table that an engine's compaction has written, and none that it has replaced @slow", async () => {
    const engine = await openLevelKv({ directory: inFolder() });
    for (let round = 0; round < 2; round++) {
      const batch = engine.batch();
      for (let i = 0; i < 100; i++) batch.put(`k${i}`, randomBytes(64 << 10));
      await engine.write(batch);
      await engine.reclaim("", "");
    }
    const tablesOf = (names: string[]) => names.filter((name) => name.includes(".ldb"));
    const [held, stored] = [tablesOf(await openFiles()), tablesOf(readdirSync(inFolder()))];
    await engine.close();
    assert.ok(stored.length > 2);
    assert.deepEqual(held, stored);
    assert.deepEqual(await openFiles(), []);
  });
});
