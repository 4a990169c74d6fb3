import assert from "node:assert/strict";
import { resolveCluster } from "../api/index.js";
import { buildPdPod } from "./pd-pod.js";

describe("a PD pod with restoreFrom", () => {
  it("has the flag, which an older image refuses, only in a new cluster", () => {
    const cluster = { name: "demo", namespace: "ns", uid: "u", clusterId: 1 };
    const desired = resolveCluster({ spec: { stores: { replicas: 3 } } }, 1);
    const common = { cluster, desired, name: "demo-pd-0", image: "rhea:1", podSettings: {}, others: [], isFirst: true };
    const settings = (awaitsRestore: boolean, hasServed: boolean, requiresRestore = awaitsRestore) =>
      JSON.stringify(
        buildPdPod({ ...common, awaitsRestore, requiresRestore, hasServed, isInitialised: hasServed }),
      ).match(/await.restore/gi);
    assert.deepEqual(settings(true, false), ["await-restore", "AWAIT_RESTORE"]);
    assert.deepEqual(settings(true, true), ["AWAIT_RESTORE"]);
    assert.deepEqual(settings(true, false, false), ["AWAIT_RESTORE"]);
    assert.equal(settings(false, false), null);
  });
});
