import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { createFakeKv, openOverlay, type FakeKv } from "../testing/fake-kv.js";
import type { Overlay } from "./overlay.js";

const BATCH_MS = 200;

describe("overlay: writes that gather", () => {
  let time: VirtualTime;
  let kv: FakeKv;
  let overlay: Overlay;
  const open = (maxBytes: number) => openOverlay(kv, { batchMs: BATCH_MS, scheduler: time.scheduler, maxBytes });

  beforeEach(async () => {
    [time, kv] = [new VirtualTime(), createFakeKv()];
    overlay = await open(64 << 20);
  });

  function write(key: string, bytes = 1): void {
    overlay.put(key, Buffer.alloc(bytes));
    overlay.scheduleFlush();
  }

  /** Leaves a batch that is being written, and "d2" behind it. */
  function writeBehindABatch(): void {
    kv.hold();
    overlay.requestFlush();
    write("d1");
    write("d2");
  }

  async function batchesAfter(ms: number): Promise<number> {
    await time.advance(ms);
    return overlay.batches;
  }

  const assertNoTimer = (): void => assert.equal(time.runNext(Infinity), false, "a timer is set");

  it("go in one batch, batchMs after the first of them, time and again", async () => {
    for (const before of [0, 1]) {
      write("d1");
      await time.advance(BATCH_MS - 2);
      write("d2");
      assert.deepEqual([await batchesAfter(1), await batchesAfter(1), overlay.bytes], [before, before + 1, 0]);
      assertNoTimer();
    }
  });

  it("include the records of a region that wrote no row", async () => {
    overlay.attributeTo(7);
    overlay.scheduleFlush();
    assert.deepEqual([await batchesAfter(0), await batchesAfter(BATCH_MS)], [0, 1]);
  });

  const REASONS: Record<string, () => unknown> = {
    "2 MiB": () => write("d2", 2 << 20),
    "2,560 small writes": () => Array.from({ length: 2_559 }, (_, i) => write(`e${i}`)),
    "640 writes of 1 KiB": () => Array.from({ length: 640 }, (_, i) => write(`e${i}`, 1_024)),
    "2,560 writes of one key": () => Array.from({ length: 2_559 }, () => write("d1")),
    "32 MiB written to one key": () => Array.from({ length: 32 }, () => write("d1", 1 << 20)),
    "a pinned range among many writes": () => {
      for (let i = 0; i < 640; i++) write(`e${i}`);
      return overlay.pinRange({ start: "d", end: "e" }).close();
    },
    "a flush": () => overlay.flush(),
    "a call to hurry": () => overlay.requestFlush(),
    "a scan": () => overlay.iterate({ start: "d", end: "e" }).close(),
    "a pinned state": () => overlay.pin().close(),
  };
  for (const [reason, cause] of Object.entries(REASONS)) {
    it(`go at once after ${reason}, and later ones gather again`, async () => {
      write("d1");
      await cause();
      overlay.scheduleFlush();
      assert.deepEqual([await batchesAfter(0), overlay.bytes], [1, 0]);
      assertNoTimer();
      write("d3");
      assert.equal(await batchesAfter(BATCH_MS - 1), 1);
    });
  }

  it("keep gathering below 2,560 small writes", async () => {
    for (let i = 0; i < 2_559; i++) write(`e${i}`, 200);
    assert.equal(await batchesAfter(BATCH_MS - 1), 0);
  });

  it("are copied in larger slices while the next batch or a flush waits", async () => {
    const pausesOf = async (meanwhile: () => unknown): Promise<number> => {
      let pauses = 0;
      const pause = async () => {
        if (pauses++ === 0) meanwhile();
      };
      overlay = await openOverlay(kv, { batchMs: BATCH_MS, batchWrites: 64, scheduler: time.scheduler, pause });
      let untilDurable = 0;
      overlay.markDirty({ regionId: 1, collect: () => () => (untilDurable = pauses) });
      for (let i = 0; i < 64; i++) write(`e${i}`, 0);
      await time.advance(0);
      return untilDurable;
    };
    assert.equal(await pausesOf(() => undefined), 4);
    assert.equal(await pausesOf(() => void overlay.flush()), 1);
    assert.equal(await pausesOf(() => Array.from({ length: 64 }, (_, i) => write(`f${i}`, 0))), 1);
  });

  it("go at once when they fill half of a small overlay", async () => {
    overlay = await open(10_000);
    write("d1", 5_000);
    assert.equal(await batchesAfter(0), 1);
  });

  for (const heldMs of [1, BATCH_MS, 5 * BATCH_MS]) {
    it(`go without another turn behind a batch that takes ${heldMs} ms`, async () => {
      writeBehindABatch();
      await time.advance(heldMs);
      kv.release();
      assert.deepEqual([await batchesAfter(Math.max(0, BATCH_MS - heldMs)), overlay.bytes], [2, 0]);
      assertNoTimer();
    });
  }

  it("leave no timer after a flush that came during a batch, as at a close", async () => {
    writeBehindABatch();
    const flushed = overlay.flush();
    kv.release();
    await time.finish(flushed, 0);
    assert.ok(kv.get("d2"));
    overlay.scheduleFlush();
    assertNoTimer();
  });
});
