import assert from "node:assert/strict";
import { eventsOf } from "../testing/caller.js";
import { ALL, Rig } from "../testing/rig.js";

const LOCAL = { key: "k", serializable: true };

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
    const silent = await rig.at(2).watch(ALL);
    forget();
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.advance(5_000);
    assert.equal(silent.status?.code, 14);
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
    assert.match((await call.answer()).error ?? "", /^14 rhea/);
    const resumed = await rig.at(2).watch({ ...ALL, startRevision: 2 });
    await rig.time.until("the event", () => eventsOf(resumed).length === 1);
  });

  it("at a replica that finds no leader, if another store has handed it there", async () => {
    const rig = await Rig.start();
    const [own, relayed] = [await rig.at(1).watch(ALL), await rig.at(4).watch(ALL)];
    rig.log.elect(0);
    await rig.time.advance(5_000);
    assert.deepEqual([own.status?.code, relayed.status?.code], [undefined, 14]);
  });
});
