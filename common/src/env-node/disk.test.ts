import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { open, type FileHandle } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { tsImport } from "tsx/esm/api";
import type { DiskFile } from "../env.js";
import { nodeDisk } from "./disk.js";

describe("node disk", () => {
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "rhea-disk-"));
  });
  afterEach(() => rmSync(root, { recursive: true }));

  it("makes a directory with those above it, and leaves one that is there", async () => {
    const path = join(root, "a", "b", "c");
    await Promise.all([nodeDisk.mkdir(path), nodeDisk.mkdir(path)]);
    await nodeDisk.mkdir(path);
    assert(statSync(path).isDirectory());
  });

  it("makes a directory whose parent somebody else makes at the same moment", async () => {
    for (let round = 0; round < 50; round++) {
      const parent = join(root, String(round));
      await Promise.all([nodeDisk.mkdir(join(parent, "child")), nodeDisk.mkdir(parent)]);
    }
  });

  it("fails where a file stands in the way", async () => {
    writeFileSync(join(root, "file"), "");
    await assert.rejects(nodeDisk.mkdir(join(root, "file")), { code: "EEXIST" });
    await assert.rejects(nodeDisk.mkdir(join(root, "file", "x", "y")), { code: "ENOTDIR" });
  });

  it("fails where the system lets nobody make one, instead of trying for ever", async function () {
    if (!existsSync("/proc/self")) {
      console.log("      skipped: this system has no /proc");
      this.skip();
    }
    await assert.rejects(nodeDisk.mkdir("/proc/rhea/data"), { code: "ENOENT" });
  });

  describe("writes", () => {
    let file: DiskFile;
    let handles: FileHandle;
    let writev: FileHandle["writev"];
    let byThreads: number;
    /** Each look at the clock moves it by `stepMs`. */
    const clock = { nowMs: 0, stepMs: 0 };

    beforeEach(async () => {
      // A copy of the module: it remembers slow writes, which were timed by another clock.
      const fresh = (await tsImport("./disk.ts", import.meta.url)) as { nodeDisk: typeof nodeDisk };
      file = await fresh.nodeDisk.open(join(root, "file"), { create: true });
      const handle = await open(join(root, "file"));
      await handle.close();
      handles = Object.getPrototypeOf(handle) as FileHandle;
      writev = Reflect.get(handles, "writev");
      handles.writev = function (this: FileHandle, ...how) {
        byThreads++;
        return Reflect.apply(writev, this, how);
      };
      byThreads = clock.nowMs = clock.stepMs = 0;
      performance.now = () => (clock.nowMs += clock.stepMs);
    });
    afterEach(async () => {
      Reflect.deleteProperty(performance, "now");
      handles.writev = writev;
      await file.close();
    });

    for (const [lengths, threads] of [
      [[100], 0],
      [[0, 256 << 10], 0],
      [[(256 << 10) + 1], 1],
      [[3, 4], 1],
    ] as const) {
      it(`puts chunks of ${lengths.join(" and ")} bytes in place ${threads ? "by a thread" : "directly"}`, async () => {
        const chunks = lengths.map((length, i) =>
          Buffer.alloc(length + 1, i + 1)
            .fill(9, 0, 1)
            .subarray(1),
        );
        await file.write(5, chunks);
        assert.ok((await file.read(0, 1 << 20)).equals(Buffer.concat([Buffer.alloc(5), ...chunks])));
        assert.equal(byThreads, threads);
      });
    }

    it("leaves all to threads for twenty times as long as a slow one took", async () => {
      const counts = [];
      for (const [nowMs, stepMs] of [
        [0, 2],
        [10, 3],
        [20, 0],
        [75, 0],
        [76, 0],
      ]) {
        Object.assign(clock, { nowMs, stepMs });
        await file.write(0, [Buffer.of(1)]);
        counts.push(byThreads);
      }
      assert.deepEqual(counts, [0, 0, 1, 2, 2]);
    });

    it("refuses a closed file, and leaves alone the one that has its number now", async () => {
      await file.close();
      const other = await nodeDisk.open(join(root, "other"), { create: true });
      await assert.rejects(file.write(0, [Buffer.of(1)]));
      assert.equal(await other.size(), 0);
      await other.close();
    });
  });
});
