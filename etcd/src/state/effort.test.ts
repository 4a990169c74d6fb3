import assert from "node:assert/strict";
import { SortTarget } from "@rhea/proto/etcd";
import { ALL, Rig } from "../testing/rig.js";

describe("the effort of a transaction", () => {
  it("is not counted by followers when it takes a lock", async () => {
    const rig = await Rig.start();
    let walks = 0;
    rig.peer(2).replica.state.index.slices = () => (walks++, []);
    const owner = { requestRange: { ...ALL, sortTarget: SortTarget.BY_CREATE, limit: 1 } };
    await rig.at(1).must("Txn", { success: [{ requestPut: { key: "k" } }, owner], failure: [owner] });
    await rig.rest();
    assert.equal(walks, 0);
  });
});
