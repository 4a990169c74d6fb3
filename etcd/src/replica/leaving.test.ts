import assert from "node:assert/strict";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

describe("a replica that is removed", () => {
  let rig: Rig;
  const remove = () => {
    rig.log.elect(2);
    Object.assign(rig.peer(1), { isServing: false, hasLeft: true }).replica.tick(rig.time.nowMs);
  };

  beforeEach(async () => {
    rig = await Rig.start();
  });

  it("gives back a write that it has not proposed, which is then done once", async () => {
    rig.peer(1).replica.tenant.run(() => (rig.time.stall(10), false), "calls");
    const put = rig.at(1).begin("Put", { key: "k" });
    remove();
    assert.equal(rig.peer(1).replica.hasPinnedCalls, false);
    assert.deepEqual(await put.answer(), { header: { revision: 2 } });
  });

  it("finishes the answers that it has begun, until its rows go", async () => {
    await rig.at(1).fill(keysUpTo(100), "v".repeat(1_000));
    const list = rig.at(1).begin("Range", ALL, { readMs: Infinity });
    const deletion = rig.at(1).begin("DeleteRange", { ...ALL, prevKv: true }, { readMs: Infinity });
    await rig.time.advance(10);
    remove();
    deletion.readOn();
    assert.equal((await deletion.answer()).prevKvs?.length, 100);
    assert.equal(rig.peer(1).replica.hasPinnedCalls, true);
    rig.store(1).drop("a");
    assert.match(list.status?.message ?? "", /has gone/);
  });

  it("does not wait for the sweep of a compaction", async () => {
    for (const value of ["old", "new"]) await rig.at(1).must("Put", { key: "k", value });
    rig.log.isHeld = true;
    const compaction = rig.at(1).begin("Compact", { revision: 3, physical: true });
    await rig.time.until("the proposal", () => rig.log.proposed.length > 0);
    rig.log.commit();
    await rig.time.advance(10);
    assert.equal(compaction.status, undefined);
    remove();
    assert.equal((await compaction.answer()).error, undefined);
  });
});
