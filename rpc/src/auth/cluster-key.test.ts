import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { folderPerSuite } from "@rhea/testkit";
import { ClusterKey } from "./cluster-key.js";

describe("ClusterKey", () => {
  const inFolder = folderPerSuite();

  it("outlives its file, and takes a new one after 100 ms, without reading it for every call", () => {
    const file = inFolder("key");
    let nowMs = 0;
    writeFileSync(file, "old".repeat(8));
    const key = new ClusterKey(file, "store", "a", { monotonicMs: () => nowMs, wallMs: () => 0 });
    const old = key.proof();
    rmSync(file);
    nowMs = 100;
    assert.equal(key.proof(), old);
    writeFileSync(file, "new".repeat(8));
    nowMs = 199;
    assert.equal(key.proof(), old);
    nowMs = 200;
    const other = new ClusterKey(file, "store", "b");
    assert.deepEqual(key.callerOf(other.proof()), other.owner);
  });
});
