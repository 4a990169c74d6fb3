import assert from "node:assert/strict";
import { eventsOf } from "../testing/caller.js";
import { ALL, Rig } from "../testing/test-cluster.js";

const LOCAL = { key: "k", serializable: true };

/** From the other replicas. Store 4 still reaches it. */
function cutOff(rig: Rig, storeId: number): void {
  rig.net.isolate(`s${storeId}`, ["s1", "s2", "s3"]);
  Object.assign(rig.peer(storeId), { isForgotten: true, isStalled: true });
}

describe("a replica that was removed without hearing of it", () => {
  let rig: Rig;
  const forget = (isForgotten = true) => Object.assign(rig.peer(2), { isForgotten, isStalled: isForgotten }).goOn();
  const localValue = async () => (await rig.at(2).must("Range", LOCAL)).kvs?.[0]?.value;

  beforeEach(async () => {
    rig = await Rig.start();
    await rig.at(2).must("Put", { key: "k", value: "old" });
    assert.equal(await localValue(), "old");
  });

  it("gives nothing older than its store has written", async () => {
    forget();
    await rig.at(2).must("Put", { key: "k", value: "new" });
    assert.deepEqual([await localValue(), await localValue()], ["new", "new"]);
  });

  it("gives nothing older than its store has read", async () => {
    forget();
    await rig.at(1).must("Put", { key: "k", value: "new" });
    await rig.at(2).must("Range", { key: "k" });
    assert.equal(await localValue(), "new");
  });

  it("hands on a call that requires a leader", async () => {
    forget();
    await rig.time.advance(5_000);
    await rig.at(2).must("Put", { key: "k" }, { requiresLeader: true });
  });

  it("finds out by serializable reads alone, and gives what it has once no other replica is left", async () => {
    forget();
    await rig.at(1).must("Put", { key: "k", value: "new" });
    await rig.time.advance(5_000);
    await localValue();
    await rig.time.advance(100);
    assert.equal(await localValue(), "new");
    for (const storeId of [1, 3]) rig.peer(storeId).fail();
    await rig.time.advance(15_000);
    assert.equal(await localValue(), "old");
  });

  it("is passed over once its store reaches the others again, though it was the only one in reach", async () => {
    forget();
    const { host } = rig.store(2);
    const stores = host.stores();
    host.stores = () => stores.filter(({ storeId }) => storeId === 2);
    assert.equal((await rig.at(2).ask("Put", { key: "k" })).error, "14 etcdserver: no leader");
    host.stores = () => stores;
    await rig.at(2).must("Put", { key: "k" });
  });

  it("is passed over for a follower by a store that does not reach the leader", async () => {
    forget();
    const { host } = rig.store(4);
    const [, forgotten, follower] = host.stores();
    host.stores = () => [follower!, forgotten!];
    await rig.at(4).must("Range", { key: "k" });
  });

  it("does not take itself for the last survivor", async () => {
    forget();
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.advance(5_000);
    assert.equal((await rig.at(2).must("HashKV", {})).header?.revision, 3);
  });

  it("has its watchers go on elsewhere, and serves again if it catches up after all", async () => {
    const call = await rig.at(2).watch(ALL);
    forget();
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.advance(5_000);
    assert.deepEqual([eventsOf(call).length, call.status], [1, undefined]);
    const resumed = await rig.at(2).watch({ ...ALL, startRevision: 3 }, { requiresLeader: true });
    await rig.time.until("the event", () => eventsOf(resumed).length === 1);
    forget(false);
    await rig.time.advance(500);
    await rig.at(2).watch(ALL);
    assert.equal(rig.peer(2).replica.streams.size, 1);
  });
});

describe("a watch does not wait in silence", () => {
  it("at a replica that names a leader and gets no entries", async () => {
    const rig = await Rig.start();
    const call = await rig.at(2).watch(ALL, { requiresLeader: true });
    rig.peer(2).isStalled = true;
    await rig.time.advance(10_000);
    assert.equal(call.status?.code, undefined);
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.until("the event", () => eventsOf(call).length === 1, 8_000);
  });

  it("at a replica that finds no leader, if another store has handed it there", async () => {
    const rig = await Rig.start();
    const calls = [await rig.at(4).watch(ALL), await rig.at(4).watch(ALL, { requiresLeader: true })];
    cutOff(rig, 1);
    rig.log.elect(2);
    await rig.at(2).must("Put", { key: "k" });
    await rig.time.until("the event", () => calls.every((call) => eventsOf(call).length === 1), 5_000);
  });
});

describe("a replica whose cut has healed", () => {
  it("has time to bring its watchers what the others have compacted", async () => {
    const rig = await Rig.start();
    const call = await rig.at(2).watch(ALL);
    cutOff(rig, 2);
    for (const key of ["a", "b", "c"]) await rig.at(1).must("Put", { key });
    await rig.at(1).must("Compact", { revision: 4 });
    await rig.time.advance(20_000);
    rig.net.heal();
    await rig.time.until("a doubt", () => rig.peer(2).replica.health.isIsolated);
    await rig.time.advance(3_000);
    Object.assign(rig.peer(2), { isForgotten: false, isStalled: false }).goOn();
    await rig.time.until("the events", () => eventsOf(call).length === 3);
  });
});

describe("a follower that another store asks", () => {
  it("gives nothing older than that store has written", async () => {
    const rig = await Rig.start();
    await rig.at(2).must("Range", LOCAL);
    rig.peer(2).isStalled = true;
    await rig.at(4).must("Put", { key: "k" });
    rig.store(4).locator.setHint("a", 2);
    assert.equal((await rig.at(4).must("Range", LOCAL)).count, 1);
  });
});
