import assert from "node:assert/strict";
import * as fc from "fast-check";
import { RowCache } from "./row-cache.js";

/** Pairs with equal hashes, of equal and of different lengths. */
const COLLIDING = ["declinate", "macallums", "costarring", "liquid"];

describe("row cache", () => {
  it("answers with the last value put, or with none, while its ring wraps around @slow", async () => {
    const anyKey = fc.constantFrom("", "a", "ab", "\x00\xff", ...COLLIDING);
    const anyStep = fc.tuple(anyKey, fc.constantFrom(undefined, 0, 1, 9, 15_000, 16_000, 20_000));
    const anySize = fc.constantFrom(0, 150_000, 300_000);
    const property = fc.property(anySize, fc.array(anyStep, { minLength: 150 }), (size, steps) => {
      const [cache, rows] = [new RowCache(size), new Map<string, Buffer | undefined>()];
      for (const [i, [key, length]] of steps.entries()) {
        const value = length === undefined ? undefined : Buffer.alloc(length, i);
        rows.set(key, value);
        if (value === undefined) cache.forget(key);
        else cache.put(key, value);
        assert.equal(cache.get(key) !== undefined, size > 0 && length !== undefined && length < 20_000);
        for (const [other, expected] of rows) assert.deepEqual(cache.get(other) ?? expected, expected);
      }
    });
    await fc.assert(property, { numRuns: 20 });
  });

  it("fills its size with the newest rows, and forgets them when it is cleared", () => {
    const cache = new RowCache(1 << 20);
    const keys = Array.from({ length: 20_000 }, (_, i) => `k${i}`);
    for (const key of keys) cache.put(key, Buffer.alloc(180, key));
    const held = keys.filter((key) => cache.mayHave(key));
    assert.ok(held.length > 3_800 && keys.indexOf(held[0]!) > 15_000, `${held.length} rows from ${held[0]}`);
    assert.ok(held.slice(-2_000).every((key) => cache.get(key)?.equals(Buffer.alloc(180, key))));
    cache.clear();
    assert.ok(held.every((key) => cache.get(key) === undefined));
  });

  it("does not mistake a value for the evicted row in its place", () => {
    const cache = new RowCache(150_000);
    cache.put("", Buffer.alloc(0));
    cache.put("a", Buffer.from("real"));
    // At each multiple of 8 bytes from a row's start, it looks like a row of "a".
    for (let i = 0; i < 9; i++) cache.put("", Buffer.alloc(16_000 + i, "a\0\0\0\x01\0\x04\0"));
    assert.equal(cache.get("a"), undefined);
  });

  it("keeps hot rows, and hot absent keys, while ten times its size of cold rows passes", () => {
    const cache = new RowCache(2 << 20);
    cache.put("hot", Buffer.from("value"));
    cache.put("absent", null);
    for (let i = 0; i < 2_000; i++) {
      cache.put(`cold${i}`, i % 10 === 0 ? null : Buffer.alloc(11_000));
      if (i % 20 === 0) assert.deepEqual([String(cache.get("hot")), cache.get("absent")], ["value", null]);
    }
    assert.deepEqual([cache.get("cold0"), cache.get("cold1")], [undefined, undefined]);
  });

  it("takes no row over 16 KiB", () => {
    const cache = new RowCache(1 << 20);
    for (const key of ["a", "bb"]) cache.put(key, Buffer.alloc(16_383));
    assert.deepEqual([cache.get("a")?.length, cache.get("bb")], [16_383, undefined]);
  });

  it("overwrites in place, without evicting others or changing what it has returned", () => {
    const cache = new RowCache(150_000);
    for (const key of ["a", "b"]) cache.put(key, Buffer.alloc(10_000));
    const before = cache.get("b");
    for (let i = 1; i < 50; i++) cache.put("b", Buffer.alloc(10_000, i));
    assert.deepEqual([cache.get("a")?.[0], before?.[0], cache.get("b")?.[0]], [0, 0, 49]);
  });
});
