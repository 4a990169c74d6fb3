import assert from "node:assert/strict";
import { defaultMargins } from "./margins.js";

describe("default margins", () => {
  it("cover the elapsed time and one more hour, even if the clock went back", () => {
    assert.deepEqual(defaultMargins(399_001), { revision: 4e9, sequence: 4e7 });
    assert.deepEqual(defaultMargins(-5_000), { revision: 3.6e9, sequence: 3.6e7 });
  });

  it("of a restore pass those of three recoveries, each after ten idle minutes", () => {
    for (const counter of ["revision", "sequence"] as const)
      assert.ok(defaultMargins(0)[counter] > 3 * defaultMargins(600_000, "recovery")[counter]);
  });
});
