import assert from "node:assert/strict";
import { KvMethods, PdMethods, RaftMethods } from "./methods.js";

describe("the longest request of a method", () => {
  it("is short for lookups and administrators, and long only where data travel", () => {
    const methods = [KvMethods.Routes, PdMethods.SetClusterConfig, KvMethods.Operations, RaftMethods.Messages];
    assert.deepEqual(
      methods.map(({ maxRequestBytes }) => maxRequestBytes >> 10),
      [16, 2_048, 16_384, 16_384],
    );
  });
});
