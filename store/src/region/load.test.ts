import assert from "node:assert/strict";
import { RegionLoad } from "./load.js";

describe("the size that a region reports", () => {
  const limit = { bytes: 1e9, keys: 1_000 };

  it("is no reason to split before it was measured, whether the limit is known or not", () => {
    const restarted = new RegionLoad(50_000, 5_000);
    assert.deepEqual([restarted.reported().approximateKeys, restarted.reported(limit).approximateKeys], [0, 1_000]);
    assert.ok(restarted.isDue(limit));
  });

  it("is measured again where it passed the limit during a walk, but not for a few overwrites near it", () => {
    for (const [written, isDue] of [
      [20, false],
      [200, true],
    ] as const) {
      const load = new RegionLoad(0, 0);
      const before = { ...load.total };
      for (let i = 0; i < written; i++) load.put(10);
      load.measured({ bytes: 9_900, keys: 990 }, before);
      assert.equal(load.isDue(limit), isDue);
    }
  });
});
