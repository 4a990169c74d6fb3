import assert from "node:assert/strict";
import fc from "fast-check";
import { RowCache } from "./row-cache.js";

const KIB = Buffer.alloc(1_024);

describe("row cache", () => {
  it("answers with the last value put, or with none", () => {
    const anyStep = fc.tuple(fc.constantFrom("put", "get", "forget"), fc.constantFrom("a", "b", "c", "d", "e"));
    const property = fc.property(fc.array(anyStep, { size: "medium" }), (steps) => {
      const [cache, rows] = [new RowCache(1_200), new Map<string, Buffer>()];
      for (const [i, [step, key]] of steps.entries()) {
        if (step === "put") {
          rows.set(key, Buffer.of(i));
          cache.put(key, Buffer.of(i));
        } else if (step === "forget") {
          rows.delete(key);
          cache.forget(key);
        } else {
          const [wasEmpty, found] = [cache.isEmpty, cache.get(key)];
          if (found !== undefined) assert.deepEqual([found, wasEmpty], [rows.get(key), false]);
        }
      }
    });
    fc.assert(property);
  });

  for (const [what, value, most] of [
    ["large", KIB, 64],
    ["empty", Buffer.alloc(0), 256],
  ] as const) {
    it(`holds a bounded number of ${what} rows, and among them one that is read often`, () => {
      const cache = new RowCache(64 << 10);
      const keys = Array.from({ length: 1_000 }, (_, i) => `k${i}`);
      cache.put("often", value);
      for (const key of keys) {
        cache.put(key, value);
        assert.equal(cache.get("often"), value);
      }
      const held = keys.filter((key) => cache.get(key) !== undefined).length;
      assert.ok(held > 0 && held <= most, `${held} rows`);
    });
  }

  it("takes no row over 16 KiB", () => {
    const cache = new RowCache(1 << 20);
    cache.put("a", Buffer.alloc((16 << 10) + 1));
    assert.ok(cache.isEmpty);
  });
});
