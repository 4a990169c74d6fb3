import assert from "node:assert/strict";
import { planExpiry, planKeyExpiry } from "./expiry.js";

const WALL_MS = 9_000_000;
const region = (mib: number, idleMs: number, isLeader = true) => ({
  isLeader,
  sessions: { bytes: mib << 20, idleSince: 0 },
  time: { now: () => idleMs },
});

describe("when sessions expire", () => {
  for (const [what, regions, plan] of [
    ["not before a quarter of an hour", [region(16, 899_999)], []],
    [
      "then in regions that are led here",
      [region(1, 900_000), region(2, 900_000, false)],
      [[1, 600_000, WALL_MS - 600_000]],
    ],
    [
      "sooner in the full regions of a full process",
      [region(16, 30_000), region(16, 0), region(1, 30_000)],
      [[16, 20_000, WALL_MS - 20_000]],
    ],
    ["at once, whatever clocks say, in one that overflows", [region(65, 1_500)], [[65, 1_000, undefined]]],
    ["even those in use, where they would take all memory", [region(129, 0), region(1, 0)], [[129, 0, undefined]]],
  ] as const) {
    it(what, () => {
      const due = planExpiry(regions, 600_000, WALL_MS);
      assert.deepEqual(
        due.map((one) => [one.region.sessions.bytes >> 20, one.idleMs, one.issuedBefore]),
        plan,
      );
    });
  }
});

describe("when idempotency keys expire", () => {
  for (const [what, regions, plan] of [
    ["not within their lifetime", [region(40, 779_999), region(24, 0)], []],
    ["then in regions that are led here", [region(1, 780_000), region(2, 780_000, false)], [[1, undefined]]],
    [
      "sooner in the largest tables of a full store",
      [region(2, 0), region(40, 0), region(30, 0, false)],
      [[40, 27 << 20]],
    ],
  ] as const)
    it(what, () =>
      assert.deepEqual(
        planKeyExpiry(regions).map((one) => [one.region.sessions.bytes >> 20, one.maxBytes]),
        plan,
      ),
    );
});
