import assert from "node:assert/strict";
import { SortTarget } from "@rhea/proto/etcd";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

describe("the effort of a transaction", () => {
  it("holds for a sort in which one value is above all others", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(255), "a");
    const { header } = await rig.at(1).must("Put", { key: "a", value: "z" });
    const { state } = rig.peer(1).replica;
    let reads = 0;
    const valueOf = state.valueOf.bind(state);
    state.valueOf = (version) => ((reads += Number(version.revision === header?.revision)), valueOf(version));
    const { kvs } = await rig.at(1).must("Range", { ...ALL, sortTarget: SortTarget.BY_VALUE });
    assert.deepEqual([kvs?.at(-1)?.key, reads], ["a", 8]);
  });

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
