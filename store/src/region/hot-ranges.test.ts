import assert from "node:assert/strict";
import type { HotRangeInit } from "@rhea/proto";
import { HotRanges } from "./hot-ranges.js";

const keyOf = (n: number): string => String(n).padStart(8, "0");

interface Traffic {
  /** The number of the key that the i-th call uses. */
  readonly key: (i: number) => number;
  readonly perSecond?: (second: number) => number;
  readonly version?: (second: number) => number;
  readonly bytes?: number;
  readonly hotPerSecond?: number;
}

/** What is found in 20 s, where 1,000 keys a second for 5 s are hot. */
function found({ key, perSecond = () => 2_000, version = () => 1, bytes = 0, hotPerSecond = 1_000 }: Traffic) {
  let [nowMs, calls] = [0, 0];
  const ranges = new HotRanges({ monotonicMs: () => nowMs, wallMs: () => 0 });
  ranges.configure(hotPerSecond, 5_000);
  const all: (HotRangeInit & { second: number; at: number })[] = [];
  for (let second = 1; second <= 20; second++) {
    const region = { descriptor: { regionId: 7, epoch: { confVer: 1, version: version(second) } } };
    for (let i = perSecond(second); i > 0; i--) ranges.note(region, `d${keyOf(key(calls++))}`, bytes);
    nowMs += 1_000;
    for (const hot of ranges.take()) all.push({ ...hot, second, at: Number(String(hot.splitKey)) });
  }
  return all;
}

const spread = (i: number): number => (i * 7_919) % 1_000;

describe("hot ranges", () => {
  it("are found once they have lasted, with their rate and the key that halves the load, not the keys", () => {
    // Half of the calls go to the first tenth.
    const [first = assert.fail()] = found({
      key: (i) => (i % 2 === 0 ? spread(i >> 1) % 100 : 100 + (spread(i >> 1) % 900)),
    });
    assert.equal(first.second, 5);
    assert.ok(first.at > 90 && first.at < 160, `${first.at}`);
    assert.ok(Math.abs((first.keysPerSecond ?? 0) - 2_000) < 50);
  });

  it("keep their rate right at fifty times the threshold, where samples are thinned out", () => {
    const [first = assert.fail()] = found({ key: spread, perSecond: (second) => (second <= 5 ? 50_000 : 0) });
    assert.ok(Math.abs((first.keysPerSecond ?? 0) - 50_000) < 1_000 && Math.abs(first.at - 500) < 50);
  });

  it("are split between two hot keys, between two ascending writers, and for few calls with large values", () => {
    assert.equal(found({ key: (i) => (i % 2) * 9 })[0]?.at, 9);
    assert.ok(Math.abs((found({ key: (i) => (i % 2) * 1e6 + i })[0]?.percentBelow ?? 0) - 50) < 5);
    assert.notDeepEqual(found({ key: spread, perSecond: () => 100, bytes: 100_000 }), []);
  });

  const never: Record<string, Traffic> = {
    "one hot key": { key: () => 5 },
    "one key with most of the load": { key: (i) => (i % 10 < 7 ? 500 : spread(i)) },
    "an ascending writer": { key: (i) => i },
    "a descending writer": { key: (i) => 1e6 - i },
    "load below the threshold": { key: spread, perSecond: () => 800 },
    bursts: { key: spread, perSecond: (second) => (second % 5 === 0 ? 0 : 5_000) },
    "a range that keeps changing": { key: spread, version: (second) => second >> 2 },
    "any load while switched off": { key: spread, hotPerSecond: 0 },
  };
  for (const [what, traffic] of Object.entries(never))
    it(`are not found for ${what}`, () => assert.deepEqual(found(traffic), []));
});
