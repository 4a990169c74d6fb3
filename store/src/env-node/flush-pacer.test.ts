import assert from "node:assert/strict";
import { closeSync, fstatSync, linkSync, openSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { ClassicLevel } from "classic-level";
import { folderPerTest } from "@rhea/testkit";
import { FlushPacer } from "./flush-pacer.js";

const VALUE = "v".repeat(5 << 20);

(process.platform === "linux" ? describe : describe.skip)("the flush pacer", () => {
  const inFolder = folderPerTest();

  /** Returns the MiB in LevelDB's first log before and after a flush. */
  async function logSizes(prepare: (log: string) => void): Promise<number[]> {
    const directory = inFolder();
    const [db, pacer] = [new ClassicLevel(directory), new FlushPacer(directory)];
    await db.put("k", VALUE, { sync: true });
    const log = join(
      directory,
      readdirSync(directory).find((name) => name.endsWith(".log"))!,
    );
    const fd = openSync(log, "r");
    try {
      prepare(log);
      for (let count = 0; count < 3; count++) await pacer.check();
      const before = statSync(log).size;
      await db.compactRange("a", "z");
      await pacer.check();
      await db.close();
      await db.open();
      assert.ok((await db.get("k")) === VALUE);
      return [before >> 20, fstatSync(fd).size >> 20];
    } finally {
      closeSync(fd);
      await Promise.all([db.close(), pacer.close()]);
    }
  }

  it("frees a log in steps, once LevelDB has deleted it", async () => {
    assert.deepEqual(await logSizes(() => undefined), [5, 1]);
  });

  it("leaves a log whole that has another hard link", async () => {
    assert.deepEqual(await logSizes((log) => linkSync(log, `${log}.copy`)), [5, 5]);
  });
});
