import assert from "node:assert/strict";
import { createRandom } from "./random.js";
import { createSimDisk } from "./sim-disk.js";
import { VirtualTime } from "./virtual-time.js";

const run = <T>(time: VirtualTime, act: () => Promise<T>): Promise<T> => time.finish(act(), 1_000);

describe("simulated disk", () => {
  it("keeps what was synced over any crash, and tears only what was not", async () => {
    const outcomes = new Set<string>();
    for (let seed = 1; seed <= 60; seed++) {
      const time = new VirtualTime();
      const disk = createSimDisk(time, createRandom(seed));
      await run(time, async () => {
        await disk.mkdir("/d");
        const file = await disk.open("/d/f", { create: true });
        await file.write(0, [Buffer.alloc(1024, "a")]);
        await file.datasync();
        await disk.syncDir("/d");
        await file.write(1024, [Buffer.alloc(1024, "b")]);
      });
      disk.crash();
      const content = await run(time, async () => (await disk.view().open("/d/f", { create: false })).read(0, 5000));
      assert(content.subarray(0, 1024).equals(Buffer.alloc(1024, "a")), "synced bytes");
      outcomes.add(String(content.length));
    }
    assert.deepEqual([...outcomes].sort(), ["1024", "1536", "2048"]);
  });

  it("does not let overlapping syncs cover a write that came after both began", async () => {
    const lengths = new Set<number>();
    for (let seed = 1; seed <= 20; seed++) {
      const time = new VirtualTime();
      const disk = createSimDisk(time, createRandom(seed));
      await run(time, async () => {
        await disk.mkdir("/d");
        const file = await disk.open("/d/f", { create: true });
        await disk.syncDir("/d");
        await file.write(0, [Buffer.alloc(512)]);
        disk.slowByMs = 10;
        const syncs = [file.datasync(), file.datasync()];
        disk.slowByMs = 0;
        await Promise.all([...syncs, file.write(512, [Buffer.alloc(512)])]);
      });
      disk.crash();
      lengths.add(await run(time, async () => (await disk.view().open("/d/f", { create: false })).size()));
    }
    assert.deepEqual(lengths, new Set([512, 1024]));
  });

  it("may lose a file whose directory was not synced", async () => {
    let lost = 0;
    for (let seed = 1; seed <= 40; seed++) {
      const time = new VirtualTime();
      const disk = createSimDisk(time, createRandom(seed));
      await run(time, async () => {
        await disk.mkdir("/d");
        const file = await disk.open("/d/f", { create: true });
        await file.write(0, [Buffer.from("x")]);
        await file.datasync();
      });
      disk.crash();
      if (disk.files().length === 0) lost++;
    }
    assert(lost > 5 && lost < 35, `lost ${String(lost)} of 40`);
  });

  it("fails on demand, and a dead process never hears back", async () => {
    const time = new VirtualTime();
    const disk = createSimDisk(time, createRandom(1));
    await run(time, async () => {
      const file = await disk.open("/f", { create: true });
      disk.failNext("datasync", "EIO", 1);
      await assert.rejects(file.datasync(), /EIO/);
    });
    let heard = false;
    const old = disk.view();
    void old.stat("/f").then(() => {
      heard = true;
    });
    disk.crash();
    await time.advance(100);
    assert.equal(heard, false);
  });
});
