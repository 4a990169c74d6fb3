import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { RheaError } from "@rhea/common";
import { inSlices } from "../kv/engine.js";
import { createFakeKv, openOverlay, type FakeKv } from "../testing/fake-kv.js";
import { readRows } from "../testing/kv-rows.js";
import { FilteredKv } from "../tombstones/filtered-kv.js";
import type { Overlay } from "./overlay.js";
import { PackedLayer } from "./packed-layer.js";
import { openBatchMarkers, type BatchMarkers } from "./batch-markers.js";

const ALL = { start: "d", end: "e" };

async function rows(overlay: Overlay, range: { start: string; end: string; reverse?: boolean }): Promise<string[]> {
  return (await readRows(overlay.iterate(range), 2)).map(({ key, value }) => `${key}=${value.toString()}`);
}

describe("overlay", () => {
  it("shows writes and deletes before the engine has them", async () => {
    const kv = createFakeKv({ d1: "old", d2: "old" });
    const overlay = await openOverlay(kv);
    kv.hold();
    overlay.put("d1", Buffer.from("new"));
    overlay.put("d2", undefined);
    overlay.scheduleFlush();
    assert.equal(overlay.get("d1")?.toString(), "new");
    assert.equal(overlay.get("d2"), undefined);
    assert.deepEqual(await rows(overlay, ALL), ["d1=new"]);
    assert.equal(kv.get("d1")?.toString(), "old");
    kv.release();
    await overlay.flush();
    assert.equal(kv.get("d1")?.toString(), "new");
  });

  it("counts a key that is overwritten once: markers are kept by the bytes that reach the engine", async () => {
    const overlay = await openOverlay(createFakeKv());
    overlay.put("dhot", Buffer.alloc(1_000));
    const once = overlay.bytes;
    for (const value of [Buffer.alloc(5_000), undefined, undefined, Buffer.alloc(1_000)]) overlay.put("dhot", value);
    assert.equal(overlay.bytes, once);
  });

  it("gathers all turns that came during a batch into the next one", async () => {
    const kv = createFakeKv();
    const overlay = await openOverlay(kv);
    kv.hold();
    for (let i = 0; i < 20; i++) {
      overlay.put(`d${i}`, Buffer.from("x"));
      overlay.scheduleFlush();
    }
    kv.release();
    await overlay.flush();
    assert.equal(overlay.batches, 2);
    assert.equal(overlay.bytes, 0);
  });

  it("takes a participant's records with the batch that has its writes and reports it durable only then", async () => {
    const kv = createFakeKv();
    const overlay = await openOverlay(kv);
    let applied = 1;
    let durable = 0;
    const participant = {
      regionId: 7,
      collect: (put: (key: string, value: Buffer | undefined) => void) => {
        const index = applied;
        put("Lx", Buffer.from(String(index)));
        return () => {
          durable = index;
        };
      },
    };
    kv.hold();
    overlay.put("d1", Buffer.from("x"));
    overlay.markDirty(participant);
    overlay.scheduleFlush();
    applied = 2;
    overlay.markDirty(participant);
    overlay.scheduleFlush();
    assert.equal(durable, 0);
    kv.release();
    await overlay.flush();
    assert.equal(durable, 2);
    assert.equal(kv.get("Lx")?.toString(), "2");
  });

  it("has a participant's large records encoded a slice at a time, with a pause after each", async () => {
    const slices = [0];
    const overlay = await openOverlay(createFakeKv(), { pause: async () => void slices.push(0) });
    const encode = (): Buffer => {
      slices.push((slices.pop() ?? 0) + 1);
      return Buffer.alloc(600_000);
    };
    overlay.markDirty({
      regionId: 7,
      collect: (put) => {
        for (let client = 0; client < 8; client++) put(`Ls${client}`, encode);
        return () => undefined;
      },
    });
    await overlay.flush();
    assert.deepEqual(slices, [5, 3], "a slice ends with the record that passes 2.5 MiB");
  });

  it("keeps a scan at the moment it was begun while turns and batches go on", async () => {
    const kv = createFakeKv({ d1: "a", d3: "a" });
    const overlay = await openOverlay(kv);
    overlay.put("d2", Buffer.from("a"));
    const iterator = overlay.iterate(ALL);
    overlay.put("d1", Buffer.from("b"));
    overlay.put("d2", undefined);
    overlay.scheduleFlush();
    await overlay.flush();
    const seen = await iterator.next(10);
    assert.deepEqual(
      seen.map(({ key, value }) => `${key}=${value.toString()}`),
      ["d1=a", "d2=a", "d3=a"],
    );
  });

  it("gives no more at a time than the engine does, nor much of what it holds itself", async () => {
    const kv = createFakeKv({ d1: "a", d2: "a", d3: "a" });
    const iterate = kv.iterate.bind(kv);
    kv.iterate = (range) => {
      const rows = iterate(range);
      return { next: () => rows.next(1), close: () => rows.close() };
    };
    const overlay = await openOverlay(kv);
    for (const key of ["d4", "d5", "d6"]) overlay.put(key, Buffer.alloc(200_000));
    const slices: string[] = [];
    for await (const rows of inSlices(overlay.iterate(ALL), 256)) slices.push(rows.map(({ key }) => key).join());
    assert.deepEqual(slices, ["d1", "d2", "d3", "d4,d5", "d6"]);
  });

  it("is full over its bound, makes apply wait over twice of it, and lets go when the batch is done", async () => {
    const kv = createFakeKv();
    const overlay = await openOverlay(kv, { maxBytes: 1_000 });
    kv.hold();
    const apply = (key: string) => overlay.whenWritable(() => overlay.put(key, Buffer.alloc(1_001)));
    assert.equal(apply("d1"), undefined);
    overlay.scheduleFlush();
    assert.equal(overlay.isFull, true);
    assert.equal(apply("d2"), undefined);
    overlay.scheduleFlush();
    const third = apply("d3");
    assert.notEqual(third, undefined);
    assert.equal(overlay.get("d3"), undefined);
    kv.release();
    await third;
    await overlay.flush();
    assert.equal(overlay.isFull, false);
  });

  it("lets those who wait for space apply in order, and only as many as there is space for", async () => {
    const kv = createFakeKv();
    const overlay = await openOverlay(kv, { maxBytes: 1_000 });
    let most = 0;
    const order: number[] = [];
    const apply = (region: number) =>
      overlay.whenWritable(() => {
        order.push(region);
        overlay.put(`d${region}`, Buffer.alloc(1_000));
        most = Math.max(most, overlay.bytes);
      });
    kv.hold();
    const regions = Array.from({ length: 20 }, (_, region) => region);
    const applied = regions.map(apply);
    overlay.scheduleFlush();
    kv.release();
    for (const each of applied) await each;
    assert.deepEqual(order, regions);
    assert.ok(most < 3_000, `${most} bytes at once`);
  });

  it("tells whoever waited for space how applying failed", async () => {
    const kv = createFakeKv();
    const overlay = await openOverlay(kv, { maxBytes: 1 });
    kv.hold();
    overlay.put("d1", Buffer.alloc(100));
    overlay.scheduleFlush();
    const failed = overlay.whenWritable(() => {
      throw new Error("unreadable entry");
    });
    kv.release();
    await assert.rejects(Promise.resolve(failed), /unreadable entry/);
  });

  it("fails for good at the first failed batch and says so once", async () => {
    const kv = createFakeKv();
    const failures: RheaError[] = [];
    const overlay = await openOverlay(kv, { onFailed: (error) => failures.push(error) });
    kv.failNext();
    overlay.put("d1", Buffer.from("x"));
    await assert.rejects(overlay.flush(), { code: "DISK_FAILED" });
    await assert.rejects(overlay.flush(), { code: "DISK_FAILED" });
    assert.equal(failures.length, 1);
  });

  it("equals a plain map under random turns, held batches and scans @slow", async function () {
    this.timeout(20_000);
    const key = fc.nat(12).map((n) => `d${String.fromCharCode(97 + n)}`);
    const action = fc.oneof(
      fc.record({ do: fc.constant("put" as const), key, value: fc.nat(99) }),
      fc.record({ do: fc.constant("pack" as const), keys: fc.array(key), value: fc.nat(99).map(String) }),
      fc.record({ do: fc.constant("delete" as const), key }),
      fc.record({ do: fc.constantFrom("turn" as const, "hold" as const, "release" as const, "flush" as const) }),
      fc.record({ do: fc.constant("walk" as const), key, to: key, reverse: fc.boolean() }),
    );
    await fc.assert(
      fc.property(fc.array(action, { maxLength: 60, size: "max" }), async (actions) => {
        const kv = createFakeKv({ da: "0", dc: "0" });
        const overlay = await openOverlay(kv);
        const model = new Map([
          ["da", "0"],
          ["dc", "0"],
        ]);
        for (const step of actions) {
          switch (step.do) {
            case "put":
              overlay.put(step.key, Buffer.from(String(step.value)));
              model.set(step.key, String(step.value));
              break;
            case "pack": {
              const layer = new PackedLayer();
              for (const key of step.keys)
                if (layer.tryAppend(key, Buffer.from(step.value))) model.set(key, step.value);
              overlay.putAll(layer);
              break;
            }
            case "delete":
              overlay.put(step.key, undefined);
              model.delete(step.key);
              break;
            case "turn":
              overlay.scheduleFlush();
              break;
            case "hold":
              kv.hold();
              break;
            case "release":
              kv.release();
              break;
            case "flush":
              kv.release();
              await overlay.flush();
              break;
            case "walk": {
              const [start, end] = step.key < step.to ? [step.key, step.to] : [step.to, step.key];
              const expected = [...model]
                .filter(([k]) => k >= start && k < end)
                .sort(([a], [b]) => (a < b ? -1 : 1))
                .map(([k, v]) => `${k}=${v}`);
              assert.deepEqual(
                await rows(overlay, { start, end, reverse: step.reverse }),
                step.reverse ? expected.reverse() : expected,
              );
              break;
            }
          }
          for (const k of ["da", "db", "dc"]) assert.equal(overlay.get(k)?.toString(), model.get(k));
        }
        kv.release();
        await overlay.flush();
        for (const [k, v] of model) assert.equal(kv.get(k)?.toString(), v);
      }),
      { numRuns: 200 },
    );
  });
});

describe("turn markers", () => {
  const participant = (regionId: number) => ({ regionId, collect: () => () => undefined });
  async function write(kv: FakeKv, regions: number[][], markers?: BatchMarkers): Promise<void> {
    const overlay = await openOverlay(kv, markers && { markers });
    for (const turn of regions) {
      for (const region of turn) overlay.markDirty(participant(region));
      await overlay.flush();
    }
  }

  it("are whole after ordinary batches, also over a reopen", async () => {
    const kv = createFakeKv();
    await write(kv, [[1], [2]]);
    await write(kv, [[3]]);
    assert.deepEqual((await openBatchMarkers(kv)).check, { kind: "whole" });
  });

  it("name the regions of a batch that the engine lost", async () => {
    const kv = createFakeKv();
    await write(kv, [[1], [2, 3], [4], [5]]);
    kv.lose("Lm\0\0\0\0\0\0\0\x02");
    const { check } = await openBatchMarkers(kv);
    assert.deepEqual(check, { kind: "lost", regions: new Set([2, 3]), sequence: 2 });
  });

  it("blame a lost batch also on what split off later, but not on what had split off before", async () => {
    const kv = createFakeKv();
    const { markers } = await openBatchMarkers(kv);
    const split = async (child: number, parent: number): Promise<void> => {
      markers.markSplit(child, parent);
      await write(kv, [[child, parent]], markers);
    };
    await split(11, 1);
    await write(kv, [[1], [2]], markers);
    await split(12, 1);
    await split(13, 12);
    await split(21, 2);
    kv.lose("Lm\0\0\0\0\0\0\0\x02");
    assert.deepEqual((await openBatchMarkers(kv)).check, { kind: "lost", regions: new Set([1, 12, 13]), sequence: 2 });
  });

  it("blame a lost batch on no peer that came after it was dealt with", async () => {
    const kv = createFakeKv();
    await write(kv, [[1], [2], [3]]);
    kv.lose("Lm\0\0\0\0\0\0\0\x02");
    const { check, markers } = await openBatchMarkers(kv);
    assert.equal(check.kind, "lost");
    markers.settle(check);
    await write(kv, [[2]], markers);
    assert.deepEqual((await openBatchMarkers(kv)).check, { kind: "whole" });
  });

  it("stay few while batches hold nothing but local records, and go only once the engine has no log of them @slow", async () => {
    const kv = createFakeKv();
    const reclaimed: string[] = [];
    kv.reclaim = async (start) => void reclaimed.push(start);
    const count = async () => (await kv.iterate({ start: "Lm", end: "Ln" }).next(100_000)).length;
    await write(kv, Array<number[]>(19_000).fill([1]));
    assert.equal(await count(), 19_000);
    assert.deepEqual(reclaimed, []);
    await write(kv, Array<number[]>(31_000).fill([1]));
    assert.ok((await count()) < 20_100, `${await count()} markers`);
    assert.deepEqual(reclaimed, ["", ""]);
    assert.deepEqual((await openBatchMarkers(kv)).check, { kind: "whole" });
  });

  for (const [bufferMib, kind] of [
    [32, "whole"],
    [512, "lost"],
  ] as const)
    it(`call a batch 640 MiB back ${kind}, with a write buffer of ${bufferMib} MiB`, async () => {
      const kv = Object.assign(createFakeKv(), { writeBufferBytes: bufferMib << 20 });
      const { markers } = await openBatchMarkers(await FilteredKv.open(kv));
      for (let i = 0; i < 12; i++) {
        const batch = kv.batch();
        const onDurable = markers.mark(batch, [1], 64 << 20);
        await kv.write(batch);
        onDurable();
      }
      kv.lose("Lm\0\0\0\0\0\0\0\x02");
      assert.equal((await openBatchMarkers(kv)).check.kind, kind);
    });

  it("miss the very first batches too, which leave no gap between others", async () => {
    const kv = createFakeKv();
    await write(kv, [[1], [2], [3], [4]]);
    kv.lose("Lm\0\0\0\0\0\0\0\x01");
    assert.deepEqual((await openBatchMarkers(kv)).check, { kind: "lost", regions: new Set([1]), sequence: 1 });
    kv.lose("Lm\0\0\0\0\0\0\0\x02");
    const { check, markers } = await openBatchMarkers(kv);
    assert.deepEqual(check, { kind: "lostAny", sequence: 2 });
    markers.settle(check);
    await write(kv, [[5]], markers);
    assert.deepEqual((await openBatchMarkers(kv)).check, { kind: "whole" });
  });

  it("trust no region when two batches in a row are lost", async () => {
    const kv = createFakeKv();
    await write(kv, [[1], [2], [3], [4]]);
    kv.lose("Lm\0\0\0\0\0\0\0\x02");
    kv.lose("Lm\0\0\0\0\0\0\0\x03");
    assert.equal((await openBatchMarkers(kv)).check.kind, "lostAny");
  });
});
