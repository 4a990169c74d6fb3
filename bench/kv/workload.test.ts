import assert from "node:assert/strict";
import { keyOf, splitKeys } from "./workload.js";

describe("benchmark keys", () => {
  it("follow splitmix64", () => {
    assert.deepEqual([keyOf(0), keyOf(1)], ["e220a8397b1dcdaf", "910a2dec89025cc1"]);
  });

  it("are split into equal ranges", () => {
    assert.deepEqual(splitKeys(4), ["4000000000000000", "8000000000000000", "c000000000000000"]);
  });
});
