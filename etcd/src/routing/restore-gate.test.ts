import assert from "node:assert/strict";
import { KeyspaceState } from "@rhea/proto";
import { CODE } from "../status.js";
import { ALL, Rig } from "../testing/test-cluster.js";

describe("the etcd API during a cluster restore", () => {
  let rig: Rig;
  const setGate = (isClosed: boolean, storeIds = [1, 2, 3, 4]) =>
    storeIds.forEach((id) => Object.assign(rig.store(id).host, { isRestoring: () => isClosed }));

  beforeEach(async () => {
    rig = await Rig.start();
  });

  it("ends watches, refuses calls and creates no default keyspace, until the restore ends", async () => {
    const watches = [await rig.at(1).watch(ALL), await rig.at(4).watch(ALL)];
    setGate(true);
    await rig.time.advance(500);
    for (const { status } of watches) assert.equal(status?.code, CODE.unavailable);
    for (const name of ["a", "default"])
      assert.match((await rig.at(2, name).ask("Put", { key: "k" })).error ?? "", /being restored/);
    assert.equal((await rig.manage({ name: "default" })).state, KeyspaceState.KEYSPACE_ABSENT);
    assert.equal((await rig.manage({})).keys, 0);
    setGate(false);
    await rig.at(2).must("Put", { key: "k" });
  });

  it("refuses a write through a store that has not heard of it", async () => {
    setGate(true, [1]);
    assert.match((await rig.at(4).ask("Put", { key: "k" })).error ?? "", /being restored/);
  });
});
