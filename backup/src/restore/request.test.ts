import assert from "node:assert/strict";
import { overlaps } from "@rhea/common";
import { keyspaceRange } from "@rhea/proto";
import { targetRange } from "./request.js";

describe("the keys that a restore claims", () => {
  it("include the keyspaces for a whole cluster, but not for all native keys", () => {
    const native = targetRange({ kind: "prefix", from: "", to: "" });
    assert.ok(overlaps(targetRange({ kind: "cluster" }), keyspaceRange("a")));
    assert.ok(!overlaps(native, keyspaceRange("a")));
    assert.ok(overlaps(native, { start: "\xff\xfe", end: "\xff\xff" }));
  });
});
