import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { Rig } from "../testing/test-cluster.js";

const REPLACE = { action: KeyspaceAction.KEYSPACE_CREATE, id: 2, replacesId: 1, forLoading: true, loadId: "point" };

describe("the ID of a keyspace's load", () => {
  it("is kept until the keyspace opens", async () => {
    const rig = await Rig.start();
    assert.equal((await rig.manage(REPLACE)).loadId, "point");
    await rig.time.until("it is cleared", () => rig.peer(1).replica.state.record.replaced?.hasRows === false);
    assert.equal((await rig.manage({ action: KeyspaceAction.KEYSPACE_OPEN, id: 2, revision: 9 })).loadId, null);
  });

  it("is not stored by an entry of level 12", async () => {
    const rig = await Rig.start();
    rig.peer(1).featureLevel = 12;
    assert.equal((await rig.manage(REPLACE)).loadId, null);
  });
});
