import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

const NO_SPACE = "8 etcdserver: mvcc: database space exceeded";

describe("compaction", () => {
  const keys = keysUpTo(2_000);

  it("never leaves holes in a list that it overtakes @slow", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keys, "old");
    await rig.at(1).fill(keys.slice(-100), "new");
    rig.tickMs = 1;
    const slowly = { ...ALL, sortTarget: 3, sortOrder: 1 };
    const [past, present] = [
      rig.at(1).begin("Range", { ...slowly, revision: 21, keysOnly: true }),
      rig.at(1).begin("Range", slowly),
    ];
    await rig.at(1).must("DeleteRange", { key: keys[1_999] });
    await rig.at(1).must("Compact", { revision: 23 });
    assert.equal(present.receivedBytes, 0);
    rig.tickMs = 0;
    assert.match((await past.answer()).error ?? "", /has been compacted/);
    const { header, kvs = [], count } = await present.answer();
    assert.deepEqual([header?.revision, kvs.length, count], [23, 1_999, 1_999]);
  });

  it("ends an answer whose values it has taken away", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keys.slice(0, 100));
    const call = rig.at(1).begin("Range", ALL, { readMs: Infinity });
    await rig.at(1).fill(keys.slice(0, 100));
    await rig.at(1).must("Compact", { revision: 3, physical: true });
    call.readOn();
    assert.match((await call.answer()).error ?? "", /^14 rhea: a compaction has overtaken/);
    assert.equal(rig.peer(1).isServing, true);
  });

  it("sweeps to the same rows and hash on a replica that is rebuilt after each step, under a new leader too @slow", async () => {
    const rig = await Rig.start();
    for (const value of ["1", "2"]) await rig.at(1).fill(keys, value);
    await rig.at(1).must("DeleteRange", { key: keys[1_000], rangeEnd: "\0" });
    await rig.at(1).must("Put", { key: "z" });
    await rig.at(1).must("Compact", { revision: 43 });
    rig.log.isHeld = true;
    const hashes = new Set<number | undefined>();
    let steps = 0;
    for (; rig.peer(1).replica.state.record.sweepFrom !== null; steps++) {
      if (steps === 3) rig.log.elect(2);
      rig.rebuild(3);
      await rig.time.advance(300);
      hashes.add((await rig.at(3).must("HashKV", {})).hash);
      rig.log.commit();
      await rig.time.advance(10);
      assert.deepEqual([...rig.peer(3).published.keys()], [...rig.peer(1).published.keys()]);
    }
    assert.ok(steps > 5);
    assert.deepEqual([hashes.size, rig.peer(3).published.size], [1, 1_002]);
  });
});

describe("the quota", () => {
  const value = "v".repeat(50_000);

  async function full(): Promise<Rig> {
    const rig = await Rig.start({ quotaBytes: 1 << 20 });
    for (let puts = 0; puts < 20; puts++) await rig.at(1).must("Put", { key: "k", value });
    assert.equal((await rig.at(1).ask("Put", { key: "k", value })).error, NO_SPACE);
    return rig;
  }

  it("raises an alarm that stops all growth of one keyspace, until a compaction has made room", async () => {
    const rig = await full();
    const caller = rig.at(2);
    assert.deepEqual((await caller.must("Alarm", {})).alarms, [{ alarm: 1 }]);
    assert.equal((await caller.ask("Put", { key: "small" })).error, NO_SPACE);
    assert.equal((await caller.ask("LeaseGrant", { ttl: 5 })).error, NO_SPACE);
    await rig.at(2, "default").must("Put", { key: "k", value });
    assert.equal((await caller.must("DeleteRange", { key: "k" })).deleted, 1);
    await caller.must("Compact", { revision: 22, physical: true });
    assert.equal((await caller.must("Alarm", {})).alarms, undefined);
    await caller.must("Put", { key: "k", value });
  });

  it("ends its alarm when it is raised", async () => {
    const rig = await full();
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CONFIGURE, settings: { quotaBytes: 2 << 20 } });
    await rig.at(1).must("Put", { key: "k", value });
  });

  it("keeps a client's alarm until it is disarmed", async () => {
    const rig = await Rig.start();
    const caller = rig.at(2);
    await caller.must("Put", { key: "k" });
    await caller.must("Alarm", { action: 1, alarm: 1 });
    await caller.must("Compact", { revision: 2, physical: true });
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CONFIGURE, settings: { quotaBytes: 2 << 20 } });
    assert.equal((await caller.ask("Put", { key: "k" })).error, NO_SPACE);
    await caller.must("Alarm", { action: 2, alarm: 1 });
    await caller.must("Put", { key: "k" });
    assert.equal(rig.peer(1).replica.state.keepsAlarm, false);
  });

  for (const [level, isRaised] of [
    [11, true],
    [10, false],
  ] as const) {
    it(`raises ${isRaised ? "an" : "no"} alarm for a large write that an entry of level ${level} refuses`, async () => {
      const rig = await Rig.start({ quotaBytes: 1 << 20 });
      const [caller, put] = [rig.at(1), { key: "k", value: "v".repeat(400_000) }];
      rig.peer(1).featureLevel = level;
      await caller.must("Put", put);
      await caller.must("Put", put);
      assert.equal((await caller.ask("Put", put)).error, NO_SPACE);
      assert.deepEqual((await caller.must("Alarm", {})).alarms, isRaised ? [{ alarm: 1 }] : undefined);
      await rig.rest();
      assert.equal(rig.peer(2).replica.state.record.isOutOfSpace, isRaised);
      await caller.must("Compact", { revision: 3, physical: true });
      await caller.must("Put", put);
    });
  }

  it("refuses a transaction whole, and without an alarm if it is larger than the whole quota", async () => {
    const caller = (await Rig.start({ quotaBytes: 1 << 20 })).at(1);
    const success = keysUpTo(22).map((key) => ({ requestPut: { key, value } }));
    assert.equal((await caller.ask("Txn", { success })).error, NO_SPACE);
    assert.deepEqual(await caller.ask("Range", ALL), { header: { revision: 1 } });
    await caller.must("Put", { key: "k", value });
  });

  it("lets deletions through while the disks are short of space", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("Put", { key: "k" });
    rig.peer(1).isShortOfSpace = true;
    assert.equal((await rig.at(2).ask("Put", { key: "k" })).error, NO_SPACE);
    await rig.at(2).must("Txn", { success: [{ requestDeleteRange: { key: "k" } }] });
  });
});
