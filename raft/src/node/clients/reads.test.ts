import { equal, ok } from "node:assert/strict";
import { follow, TestWorld, voter, type TestStore } from "../testing/test-store.js";

describe("raft host: linearizable reads", () => {
  let world: TestWorld;

  beforeEach(async () => {
    world = new TestWorld();
    await world.start(3);
  });

  afterEach(() => world.assertNoFatal());

  it("shows acknowledged writes on the leader and on followers", async () => {
    for (let i = 0; i < 5; i++) {
      const leader = await world.elected();
      await world.write(`w${i}`, [leader]);
      for (const store of world.stores) {
        const read = follow(store.node().readIndex());
        await world.time.until("read", () => read.done);
        ok(store.texts().includes(`w${i}`), `${store.name} read before w${i} was there`);
      }
    }
  });

  it("serves all reads of a turn by one round", async () => {
    await world.write("one");
    const leader = world.leader() as TestStore;
    const before = leader.host.stats().readIndexRounds;
    const reads = Array.from({ length: 100 }, () => follow(leader.node().readIndex()));
    await world.time.until("read", () => reads.every(({ done }) => done));
    equal(leader.host.stats().readIndexRounds - before, 1);
  });

  it("does not serve a read on a leader that is cut off", async () => {
    await world.write("one");
    const old = world.leader() as TestStore;
    world.net.isolate(old.name, world.names);
    const read = follow(old.node().readIndex());
    await world.write("two", world.others(old)).catch(() => undefined);
    await world.time.until("given up", () => read.error !== undefined);
    equal(read.done, false);
    ok(["NOT_LEADER", "LEADER_NOT_AVAILABLE"].includes(read.error?.code ?? ""), read.error?.code);
  });

  it("does not serve a read on a follower that is cut off", async () => {
    await world.write("one");
    const [, follower] = await world.leaderFirst();
    world.net.isolate(follower.name, world.names);
    const read = follow(follower.node().readIndex());
    await world.time.until("given up", () => read.error !== undefined);
    equal(read.error?.code, "LEADER_NOT_AVAILABLE");
  });

  it("repeats a follower's question that was lost", async () => {
    await world.write("one");
    const [leader, follower] = await world.leaderFirst();
    world.net.cut(follower.name, leader.name);
    const read = follow(follower.node().readIndex());
    await world.time.advance(10);
    world.net.heal();
    await world.time.until("read", () => read.done || read.error !== undefined);
    ok(read.done);
  });

  it("answers what it asked a leader that is gone when it leads itself", async () => {
    await world.write("one");
    const old = world.leader() as TestStore;
    world.net.isolate(old.name, world.names);
    const asked = world.others(old).map((store) => ({ store, read: follow(store.node().readIndex()) }));
    await world.time.advance(10);
    old.kill();
    const next = await world.elected(7, old);
    const { read } = asked.find(({ store }) => store === next) ?? { read: undefined };
    await world.time.until("read", () => read?.done === true || read?.error !== undefined);
    equal(read?.error, undefined);
  });

  it("knows where a peer is also when another one passes its question on", async () => {
    await world.write("one");
    const [old, next, asking] = await world.leaderFirst();
    world.net.isolate(asking.name, [next.name]);
    const transfer = follow(old.node().transferLeadershipTo(next.node().peerId));
    await world.time.until("transferred", () => transfer.done && next.node().isLeader);
    const { term } = next.node();
    // It has not heard of the new leader: the old one gets the question and passes it on.
    const read = follow(asking.node().readIndex());
    await world.time.advance(20);
    equal(asking.node().term, term - 1);
    world.net.heal();
    await world.write("two", [next]);
    await world.time.until("heard from the leader", () => asking.node().leaderId === next.node().peerId, 500);
    await world.time.until("read", () => read.done || read.error !== undefined);
    equal(asking.node().term, term, "it had to ask for an election to be found");
  });

  it("waits on the reader until the index is applied there", async () => {
    await world.write("one");
    const [leader, follower] = await world.leaderFirst();
    const release = follower.machine().holdApplying();
    await world.write("two", [leader]);
    const read = follow(follower.node().readIndex());
    await world.time.advance(1_000);
    equal(read.done, false);
    release();
    await world.time.until("read", () => read.done);
    ok(follower.texts().includes("two"));
  });

  it("gives up where the index is known but not applied in the end", async () => {
    await world.write("one");
    const [leader, follower] = await world.leaderFirst();
    const release = follower.machine().holdApplying();
    await world.write("two", [leader]);
    const read = follow(follower.node().readIndex());
    await world.time.until("given up", () => read.error !== undefined);
    equal(read.error?.code, "LEADER_NOT_AVAILABLE");
    release();
  });

  it("completes within the turn where one voter decides alone", async () => {
    const store = world.store(1);
    world.addGroup(9, [voter(1, 91)]);
    await world.write("x", [store], 9);
    const before = world.time.nowMs;
    const read = follow(store.node(9).readIndex());
    await world.time.until("read", () => read.done);
    equal(world.time.nowMs, before);
  });

  it("shows every acknowledged write after a single voter was killed and restarted", async () => {
    const store = world.store(1);
    world.addGroup(9, [voter(1, 91)]);
    for (let i = 0; i < 10; i++) await world.write(`x${i}`, [store], 9);
    const data = store.data.get(9);
    ok(data);
    // Nothing of the state machine was durable: the log must bring it all back.
    Object.assign(data, { applied: 0, appliedTerm: 0, texts: [] });
    store.kill();
    await store.open();
    await world.elected(9);
    const read = follow(store.node(9).readIndex());
    await world.time.until("read", () => read.done || read.error !== undefined);
    ok(read.done, read.error?.message);
    equal(store.texts(9).length, 10);
  });
});
