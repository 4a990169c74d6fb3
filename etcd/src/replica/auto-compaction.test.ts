import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { Rig, keysUpTo } from "../testing/test-cluster.js";

const compactedOf = (rig: Rig): number => rig.peer(1).replica.state.record.compactedRevision;

describe("automatic compaction", () => {
  it("keeps all that was current within the history, and little more, across a change of leader", async () => {
    const rig = await Rig.start({ historyMs: 10_000 });
    for (let second = 0; second < 30; second++) {
      if (second === 15) rig.log.elect(2);
      const revision = (await rig.at(3).must("Put", { key: "k" })).header!.revision!;
      await rig.time.advance(1_000);
      assert.ok(
        compactedOf(rig) <= Math.max(0, revision - 9) && compactedOf(rig) >= revision - 12,
        `${compactedOf(rig)} at ${revision}`,
      );
    }
    await rig.time.advance(12_000);
    const { length } = rig.log.entries;
    await rig.time.advance(30_000);
    assert.deepEqual([compactedOf(rig), rig.log.entries.length], [31, length]);
  });

  it("does not judge a keyspace by the age of the one before it", async () => {
    const settings = { historyMs: 10_000 };
    const rig = await Rig.start(settings);
    for (const key of keysUpTo(5)) await rig.at(1).must("Put", { key });
    await rig.time.advance(20_000);
    await rig.manage({ action: KeyspaceAction.KEYSPACE_DELETE });
    await rig.time.advance(10);
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, id: 2, settings });
    for (const key of keysUpTo(9)) await rig.at(1).must("Put", { key });
    await rig.time.advance(5_000);
    assert.equal(compactedOf(rig), 8, "only up to where it began");
  });

  it("keeps its pace when every replica restarts more often than the history", async () => {
    const rig = await Rig.start({ historyMs: 10_000 });
    for (let second = 0; second < 40; second++) {
      const revision = (await rig.at(4).must("Put", { key: "k" })).header!.revision!;
      await rig.rest();
      if (second % 3 === 0) for (const storeId of [1, 2, 3]) rig.rebuild(storeId);
      await rig.time.advance(1_000);
      const compacted = compactedOf(rig);
      assert.ok(compacted <= Math.max(0, revision - 9) && compacted >= revision - 12, `${compacted} at ${revision}`);
      assert.ok(rig.peer(1).replica.state.record.revisionSamples.length <= 11);
    }
  });

  it("records the time of an idle keyspace in its log, so that a restart loses little", async () => {
    const rig = await Rig.start({ historyMs: 100_000 });
    await rig.at(1).must("Put", { key: "k" });
    const { length } = rig.log.entries;
    await rig.time.advance(50_000);
    assert.ok(rig.time.nowMs - rig.log.entries.at(-1)!.timestamp <= 6_000);
    assert.ok(rig.log.entries.length - length <= 11);
  });

  it("applies a changed history to the revisions that it has sampled", async () => {
    const rig = await Rig.start({ historyMs: 10_000 });
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.advance(2_000);
    const compactedWith = async (historyMs: number): Promise<number> => {
      await rig.manage({ action: KeyspaceAction.KEYSPACE_CONFIGURE, settings: { historyMs } });
      await rig.time.advance(15_000);
      return compactedOf(rig);
    };
    assert.deepEqual([await compactedWith(60_000), await compactedWith(0), await compactedWith(40_000)], [0, 0, 2]);
  });
});
