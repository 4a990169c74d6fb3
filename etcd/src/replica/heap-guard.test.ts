import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

const NO_SPACE = "8 etcdserver: mvcc: database space exceeded";

describe("a keyspace whose index fills its part of a store's heap", () => {
  let rig: Rig;
  beforeEach(async () => {
    rig = await Rig.start();
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "b", id: 2 });
    await rig.at(1).must("LeaseGrant", { id: 1n, ttl: 60 });
    await rig.at(1).fill(keysUpTo(500));
    Object.assign(rig.store(1).host, { heapLimitBytes: 3.5 * rig.peer(1).replica.state.heapBytes });
    await rig.time.advance(1_000);
  });

  /** So far that the deletions of its keys alone fill it. */
  const shrinkHeap = () =>
    Object.assign(rig.store(1).host, { heapLimitBytes: 2.6 * rig.peer(1).replica.state.heapBytes });

  it("gets nothing into its log that makes it grow, while a small one does", async () => {
    const [caller, { length }, requestPut] = [rig.at(2), rig.log.entries, { key: "k" }];
    assert.equal((await caller.ask("Put", requestPut)).error, NO_SPACE);
    assert.equal((await caller.ask("Txn", { success: [{ requestPut }] })).error, NO_SPACE);
    assert.equal((await caller.ask("LeaseGrant", { ttl: 60 })).error, NO_SPACE);
    for (const name of ["UserAdd", "RoleAdd", "UserGrantRole", "RoleGrantPermission"] as const)
      assert.equal((await caller.ask(name, {})).error, NO_SPACE, name);
    await assert.rejects(rig.manage({ action: KeyspaceAction.KEYSPACE_LOAD }), /too little memory/);
    assert.equal(rig.log.entries.length, length);
    await rig.at(2, "b").must("Put", requestPut);
    assert.deepEqual(
      rig.warnings.map((fields) => fields?.["largest"]),
      ["a"],
    );
  });

  it("shows in the heap statistics, and its refused call is reported once, where it arrived", async () => {
    const ended: unknown[] = [];
    for (const id of [1, 2]) rig.store(id).host.onCallEnded = (path, code) => void ended.push([id, path, code]);
    await rig.at(2).ask("Put", { key: "k" });
    assert.deepEqual(ended, [[2, "/etcdserverpb.KV/Put", 8]]);
    const { indexBytes, usageRatio, actions } = rig.store(1).heapStats();
    assert.ok(indexBytes >= rig.peer(1).replica.state.heapBytes);
    assert.ok(usageRatio > 1 && rig.store(2).heapStats().usageRatio < 0.1);
    assert.deepEqual(actions, { refused_write: 1, shed_calls: 0, stopped_replica: 0 });
  });

  it("has an alarm of its own, which more memory clears and disarming does not", async () => {
    const alarms = async (name: string, action: 0 | 2 = 0) =>
      (await rig.at(2, name).must("Alarm", { action, alarm: 1 })).alarms;
    assert.deepEqual(
      [await alarms("a", 2), await alarms("a"), await alarms("b")],
      [undefined, [{ alarm: 1 }], undefined],
    );
    Object.assign(rig.store(1).host, { heapLimitBytes: 1 << 30 });
    assert.equal(await alarms("a"), undefined);
  });

  it("lets no other reserve more than the room that is left", async () => {
    assert.equal((await rig.at(1, "b").ask("UserGrantRole", { role: "r".repeat(10_000) })).error, NO_SPACE);
  });

  it("leaves a small one its room when it deletes all keys", async () => {
    await rig.at(1).must("DeleteRange", ALL);
    await rig.time.advance(1_000);
    await rig.at(1, "b").must("Put", { key: "k" });
  });

  it("lists all its keys, but not many times in one answer", async () => {
    const success = Array.from({ length: 128 }, () => ({ requestRange: ALL }));
    assert.equal((await rig.at(1).must("Range", ALL)).kvs?.length, 500);
    assert.match((await rig.at(1).ask("Txn", { success })).error ?? "", /^8 /);
  });

  it("renews, deletes and compacts, and then takes puts again", async () => {
    const caller = rig.at(1);
    const renewals = caller.begin("LeaseKeepAlive", { id: 1n });
    await caller.must("DeleteRange", { ...ALL, key: "k00001" });
    const { header } = await caller.must("DeleteRange", ALL);
    await caller.must("Compact", { revision: header?.revision, physical: true });
    await rig.time.advance(1_000);
    assert.equal(renewals.responses[0]?.ttl, 60);
    await caller.must("Put", { key: "k" });
    await rig.rest();
    const { state } = rig.rebuild(2).replica;
    await rig.rest();
    assert.equal(rig.peer(1).replica.state.heapBytes, state.heapBytes);
  });

  it("can free all that it has deleted at once, and keep its other keys", async () => {
    shrinkHeap();
    const { header } = await rig.at(1).must("DeleteRange", { ...ALL, key: "k00005" });
    await rig.at(1).must("Compact", { revision: header?.revision, physical: true });
    await rig.time.advance(1_000);
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.advance(1_000);
    assert.equal((await rig.at(1).ask("Put", { key: "k" })).error, NO_SPACE);
    await rig.at(1).must("Compact", { revision: header!.revision! + 1, physical: true });
    await rig.time.advance(1_000);
    assert.equal(rig.peer(1).replica.state.deletedHeapBytes, 0);
    await rig.at(1).fill(keysUpTo(200));
  });

  it("gets no longer key in for a new revision than it has deleted", async () => {
    const { header } = await rig.at(1).must("DeleteRange", { key: "k00000" });
    await rig.at(1).must("Compact", { revision: header?.revision, physical: true });
    assert.equal((await rig.at(1).ask("Put", { key: "k000000" })).error, NO_SPACE);
    await rig.at(1).must("Put", { key: "k00000" });
  });

  it("gets no further with writes that come all at once @slow", async () => {
    const { state } = rig.peer(1).replica;
    const room = 2 * state.heapBytes;
    Object.assign(rig.store(1).host, { heapLimitBytes: 3 * room });
    const putsOf = (name: string) => keysUpTo(20).map((key) => ({ requestPut: { key: name + key } }));
    for (const round of ["x", "y", "z"]) {
      for (const key of keysUpTo(400))
        rig
          .at(1)
          .begin("Txn", { success: putsOf(round + key) })
          .cancel();
      await rig.rest();
    }
    assert.equal((state.heapBytes / room).toFixed(1), "0.8");
  });

  it("gets one put for a new revision, and only when its sweep has ended", async () => {
    shrinkHeap();
    const { header } = await rig.at(1).must("DeleteRange", ALL);
    await rig.at(1).must("Compact", { revision: header?.revision });
    assert.equal((await rig.at(1).ask("Put", { key: "k" })).error, NO_SPACE);
    await rig.rest();
    for (const key of keysUpTo(10)) rig.at(1).begin("Put", { key });
    await rig.rest();
    assert.equal(rig.peer(1).replica.state.index.liveKeys, 1);
  });

  it("loses a replica that starts and takes over half of the heap, but none that is in step", async () => {
    const { heapBytes } = rig.peer(1).replica.state;
    for (const [storeId, ratio] of [
      [1, 1.9],
      [2, 1.9],
      [3, 2.1],
    ] as const)
      Object.assign(rig.store(storeId).host, { heapLimitBytes: ratio * heapBytes });
    rig.log.elect(0);
    for (const storeId of [2, 3]) rig.rebuild(storeId);
    await rig.time.advance(1_000);
    assert.deepEqual(
      [1, 2, 3].map((storeId) => rig.peer(storeId).isServing),
      [true, false, true],
    );
    assert.ok(rig.store(2).replicaOf("b")?.isServing);
  });

  it("loses a follower that grows beyond half of the heap at once, also if it is asked for its room meanwhile", async () => {
    await rig.time.advance(1_000);
    const { state, heap } = rig.peer(2).replica;
    const value = state.heapBytes + (1 << 20);
    Object.defineProperty(state, "heapBytes", { value });
    Object.assign(rig.store(2).host, { heapLimitBytes: 1.9 * value });
    heap.limitAsFollower(state);
    await rig.time.advance(1_000);
    assert.equal(rig.peer(2).isServing, false);
  });

  it("leaves a small one a little room even if it has more than all may have", async () => {
    shrinkHeap();
    await rig.at(1, "b").must("Put", { key: "k" });
    assert.equal((await rig.at(1, "b").ask("Put", { key: "k".repeat(10_000) })).error, NO_SPACE);
  });

  it("loses a follower that outgrows half of its heap with what it has missed @slow", async () => {
    rig.log.elect(2);
    rig.peer(1).isStalled = true;
    await rig.at(2).fill(keysUpTo(1_200));
    Object.assign(rig.peer(1), { isStalled: false }).goOn();
    await rig.time.advance(1_000);
    assert.deepEqual([rig.peer(1).isServing, rig.peer(3).isServing], [false, true]);
  });

  it("applies there what another leader has taken", async () => {
    rig.log.elect(2);
    await rig.at(1).must("Put", { key: "k" });
    await rig.rest();
    assert.deepEqual(rig.peer(1).published, rig.peer(2).published);
  });
});

describe("a keyspace whose follower has less room than its leader", () => {
  const MIB = 1 << 20;
  let rig: Rig;
  beforeEach(async () => {
    rig = await Rig.start();
    Object.assign(rig.store(3).host, { heapLimitBytes: 15 * MIB });
  });

  /** Puts until one is refused, and gives the index's size in MiB. */
  async function grow(): Promise<number> {
    const { state } = rig.peer(1).replica;
    const put = () => rig.at(4).ask("Put", { key: String(state.revision).padEnd(50_000) });
    while (state.heapBytes < 10 * MIB && (await put()).error !== NO_SPACE) await rig.time.advance(100);
    return Math.round(state.heapBytes / MIB);
  }

  it("stops where that would, under each leader, and goes on when it has more @slow", async () => {
    assert.equal(await grow(), 4);
    assert.equal(rig.warnings[0]?.["heapLimitBytes"], 15 * MIB);
    for (const leader of [1, 2, 1]) {
      rig.log.elect(leader);
      await rig.time.advance(30_000);
      assert.equal(await grow(), 4);
    }
    Object.assign(rig.store(3).host, { heapLimitBytes: 30 * MIB });
    await rig.time.advance(2_500);
    rig.log.elect(2);
    assert.equal(await grow(), 8);
    assert.ok(rig.warnings.some((fields) => fields?.["storeId"] === 3));
  });

  it("stays there while that is down, also under a new leader, until it is no member @slow", async () => {
    await grow();
    rig.store(3).drop("a");
    for (const leader of [1, 2]) {
      rig.log.elect(leader);
      await rig.time.advance(60_000);
      assert.equal(await grow(), 4);
    }
    rig.log.peers.delete(3);
    await rig.time.advance(2_500);
    assert.equal(await grow(), 10);
  });

  it("is not stopped by a store that others have filled while it is small", async () => {
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "b", id: 2 });
    Object.assign(rig.store(3).host, { heapLimitBytes: 192 * MIB });
    Object.defineProperty(rig.store(3).replicaOf("b")?.state, "heapBytes", { value: 100 * MIB });
    assert.equal(await grow(), 2);
  });
});
