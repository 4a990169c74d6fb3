import assert from "node:assert/strict";
import { legacyClusterId, ordinalOf } from "./identity.js";

describe("identity of a cluster", () => {
  it("of earlier versions has an id that depends on the place alone and fits into 48 bits", () => {
    assert.equal(legacyClusterId("ns", "demo"), legacyClusterId("ns", "demo"));
    assert.notEqual(legacyClusterId("ns", "demo"), legacyClusterId("ns2", "demo"));
    assert.notEqual(legacyClusterId("a", "b-c"), legacyClusterId("a-b", "c"));
    assert.ok(legacyClusterId("ns", "demo") < 2 ** 48 && legacyClusterId("ns", "demo") >= 1);
    assert.equal(legacyClusterId("tls", "demo"), 34663211184630); // volumes out there depend on it
  });

  it("reads ordinals off its own names only", () => {
    const demo = { name: "demo" };
    assert.equal(ordinalOf(demo, "store", "demo-store-12"), 12);
    for (const name of [
      "demo-store-",
      "demo-store-01",
      "demo-store-1-tls",
      "demo-pd-1",
      "demo2-store-1",
      "demo-store-x",
    ])
      assert.equal(ordinalOf(demo, "store", name), undefined, name);
  });
});
