import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { Rig, keysUpTo } from "./testing/test-cluster.js";

describe("a busy keyspace on stores that are short of CPU", () => {
  let rig: Rig;
  beforeEach(async () => {
    rig = await Rig.start();
    rig.cpuWaitRatio = 0.3;
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "quiet", id: 2 });
    await rig.at(1).must("LeaseGrant", { id: 1n, ttl: 60 });
    await rig.time.advance(1_000);
  });

  for (const [where, storeId] of [
    ["its leader", 1],
    ["a follower", 2],
  ] as const) {
    it(`proposes renewals but no writes during a neighbour's call at ${where}`, async () => {
      rig.log.isHeld = true;
      rig.at(1, "quiet").begin("Range", { key: "k" });
      const puts = keysUpTo(500).map((key) => rig.at(storeId).begin("Put", { key }));
      const served = () => puts.filter(({ responses }) => responses.length > 0).length;
      await rig.time.advance(50);
      await rig.at(storeId, "quiet").must("Put", { key: "k" });
      const proposed = rig.log.proposed.length;
      rig.log.isHeld = false;
      rig.log.commit();
      const renewal = rig.at(storeId).begin("LeaseKeepAlive", { id: 1n });
      await rig.time.advance(8);
      assert.equal(renewal.responses.length, 1);
      assert.ok(proposed < puts.length);
      assert.equal(served(), proposed);
      await rig.time.advance(100);
      assert.equal(served(), puts.length);
    });
  }
});
