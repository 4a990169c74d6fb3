import assert from "node:assert/strict";
import { PrimaryCheck } from "@rhea/proto";
import { inheritedCheck } from "./primary-check.js";

const { CHECK_NOT_NEEDED: NONE, CHECK_PASSED: PASSED, CHECK_PENDING: PENDING } = PrimaryCheck;

describe("the primary check", () => {
  it("passes to a restarted store only if half of the stores have kept running", () => {
    assert.equal(inheritedCheck([PASSED, PENDING, PASSED], 3), PASSED);
    assert.equal(inheritedCheck([PASSED, PENDING], 2), PASSED);
    assert.equal(inheritedCheck([PASSED, PENDING], 3), undefined);
    assert.equal(inheritedCheck([PENDING], 1), undefined);
  });

  it("ends for a store that missed the standby's retirement, but not for one new store", () => {
    assert.equal(inheritedCheck([NONE, NONE, PENDING], 3), NONE);
    assert.equal(inheritedCheck([NONE, PENDING], 2), undefined);
  });
});
