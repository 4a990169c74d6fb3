import assert from "node:assert/strict";
import { resolveCluster } from "../api/index.js";
import { buildPdPod } from "./pd-pod.js";

describe("a PD pod with restoreFrom", () => {
  it("awaits the restore", () => {
    const cluster = { name: "demo", namespace: "ns", uid: "u", clusterId: 1 };
    const desired = resolveCluster({ spec: { stores: { replicas: 3 } } }, 1);
    const common = { cluster, desired, name: "demo-pd-0", image: "rhea:1", podSettings: {}, others: [], isFirst: true };
    const awaits = (awaitsRestore: boolean) =>
      buildPdPod({ ...common, awaitsRestore, hasServed: false, isInitialised: false }).spec?.containers[0]?.env?.find(
        ({ name }) => name === "RHEA_AWAIT_RESTORE",
      )?.value;
    assert.deepEqual([awaits(true), awaits(false)], ["true", undefined]);
  });
});
