import assert from "node:assert/strict";
import fc from "fast-check";
import { RegionLoad } from "./load.js";

const LIMIT = { bytes: 96 << 20, keys: 1_000 };
const measured = (keys: number, rowBytes: number) =>
  new RegionLoad({
    approximateSize: keys * rowBytes,
    approximateKeys: keys,
    sizeDoubt: { rows: 0, rowBytes },
    revision: 1,
  });

describe("the size of a region", () => {
  it("is within a sixteenth of the truth unless a scan is due, whatever is written before, during and after scans", () => {
    const size = fc.oneof({ weight: 9, arbitrary: fc.integer({ min: 1, max: 30_000 }) }, fc.constant(3 << 20));
    const step = fc.record({ kind: fc.constantFrom("put", "put", "delete", "begin", "end"), key: fc.nat(120), size });
    fc.assert(
      fc.property(fc.array(step, { minLength: 40, maxLength: 80 }), (steps) => {
        const rows = new Map(Array.from({ length: 100 }, (_, key) => [key, 20_000]));
        const truth = () => {
          const sizes = [...rows.values()];
          return { keys: sizes.length, bytes: sizes.reduce((a, b) => a + b, 0), rowBytes: Math.max(...sizes) };
        };
        const load = measured(100, 20_000);
        const walks: (() => void)[] = [];
        for (const { kind, key, size: bytes } of steps) {
          if (kind === "put") {
            rows.set(key, bytes);
            load.put(bytes);
          } else if (kind === "delete") {
            rows.delete(key);
            load.delete(1);
          } else if (kind === "begin") walks.push(load.beginScan().bind(undefined, truth()));
          else walks.pop()?.();
          if (load.isDue) continue;
          assert.ok(Math.abs(truth().bytes - load.approximateSize) <= load.approximateSize / 16);
          assert.ok(Math.abs(truth().keys - load.approximateKeys) <= load.approximateKeys / 16);
        }
      }),
    );
  });

  it("needs no scan for a few writes to a large region, and no urgent one for a few overwrites near the limit", () => {
    const load = measured(990, 10_000);
    const after = (puts: number) => {
      for (let i = 0; i < puts; i++) load.put(10_000);
      return [load.isDue, load.isUrgent(LIMIT)];
    };
    assert.deepEqual(after(60), [false, false]);
    assert.deepEqual(after(60), [true, false]);
    assert.deepEqual(after(140), [true, true]);
  });

  describe("with many keys", () => {
    /**
     * Repeats a pattern of writes, each given by the row's bytes before and after, and counts the rounds until a scan
     * is due.
     */
    function roundsUntilDue(...pattern: (readonly [before: number, after: number])[]): number {
      const load = measured(160_000, 100);
      let rounds = 0;
      for (; !load.isDue; rounds++) {
        for (const [before, after] of pattern) {
          if (load.wantsSample && before > 0) load.sampleReplaced(before);
          if (after > 0) load.put(after);
          else load.delete(1);
        }
      }
      return Math.round(rounds / 1_000) * 1_000;
    }

    it("is scanned only after eight writes per key while it stays the same @slow", () => {
      assert.equal(roundsUntilDue([100, 100]), 1_280_000);
      assert.equal(roundsUntilDue([0, 100], [100, 0]), 640_000);
    });

    it("is scanned once it has grown or shrunk by a sixteenth", () => {
      assert.equal(roundsUntilDue([0, 100]), 10_000);
      assert.equal(roundsUntilDue([100, 0]), 10_000);
      assert.equal(roundsUntilDue([100, 200]), 10_000);
      assert.equal(roundsUntilDue([100, 50]), 20_000);
      assert.equal(roundsUntilDue([100, 100], [0, 100]), 10_000);
    });

    it("is scanned after changes that samples could miss", () => {
      const stored = { approximateSize: 16e6, approximateKeys: 160_000, revision: 1 };
      const restarted = new RegionLoad({ ...stored, sizeDoubt: { rows: 2_000, rowBytes: 1_000 } });
      const withHugeRow = new RegionLoad({ ...stored, sizeDoubt: { rows: 0, rowBytes: 4 << 20 } });
      const cleared = measured(160_000, 100);
      withHugeRow.delete(1);
      cleared.deleteUncounted();
      assert.deepEqual([restarted.isDue, withHugeRow.isDue, cleared.isDue], [true, true, true]);
    });

    it("is scanned in the background after a restart, and urgently after a split", () => {
      const sizeDoubt = { rows: 2e6, rowBytes: 100 };
      const load = new RegionLoad({ approximateSize: 6e7, approximateKeys: 6e5, sizeDoubt, revision: 1 });
      const limit = { ...LIMIT, keys: 960_000 };
      assert.deepEqual([load.isDue, load.isUrgent(limit)], [true, false]);
      load.divide(2);
      assert.equal(load.isUrgent(limit), true);
    });
  });

  it("is not taken from a scan that began before the range changed", () => {
    const load = measured(990, 10);
    const take = load.beginScan();
    load.estimate(5, 1);
    assert.equal(take({ bytes: 9_900, keys: 990, rowBytes: 10 }), false);
    assert.deepEqual([load.approximateKeys, load.isDue], [1, true]);
  });

  it("takes no scan from before a split, also if the region was empty at the scan before", () => {
    const load = new RegionLoad({ approximateSize: 0, approximateKeys: 0, revision: 0 });
    load.put(10);
    const take = load.beginScan();
    load.divide(2);
    assert.deepEqual([take({ bytes: 10, keys: 1, rowBytes: 10 }), load.isDue], [false, true]);
  });
});
