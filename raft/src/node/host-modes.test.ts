import { deepEqual, equal, match, ok } from "node:assert/strict";
import { RaftMethods } from "@rhea/proto";
import type { PeerInfo, UnknownPeerMessage } from "./api.js";
import { follow, learner, TestCluster, type TestStore } from "./testing/test-store.js";

const BATCHES = RaftMethods.Messages.path;

describe("raft host: reads by lease", () => {
  let cluster: TestCluster;

  async function start(seed?: number): Promise<void> {
    cluster = new TestCluster(seed);
    cluster.hostOptions = { readOnly: "leaseBased" };
    await cluster.start(3);
    await cluster.write("one");
  }

  beforeEach(() => start());

  afterEach(() => cluster.assertNoFatal());

  /** Reads and returns whether that took a message to anybody. */
  async function read(store: TestStore): Promise<boolean> {
    cluster.net.counts.clear();
    const asked = follow(store.node().readIndex());
    await cluster.time.until("read", () => asked.done, 200);
    return [...cluster.net.counts].some(([where, count]) => where.startsWith(`${BATCHES} ${store.name}>`) && count > 0);
  }

  it("ask nobody once a quorum has answered a heartbeat", async () => {
    const leader = cluster.leader() as TestStore;
    await cluster.time.advance(430);
    equal(await read(leader), false);
  });

  it("ask a quorum first after quiescing, and after the process stood still", async () => {
    const leader = cluster.leader() as TestStore;
    await cluster.time.until("it quiesces", () => leader.host.stats().quietGroups === 1);
    equal(await read(leader), true);
    await cluster.time.advance(430);
    equal(await read(leader), false);
    // The leader's timers do not fire for 300 ms: its next turn comes before its next tick.
    cluster.time.stall(300);
    equal(await read(leader), true);
  });

  it("are never older than what another leader wrote, though a voter was restarted meanwhile and is asked by one that lacks entries @slow", async () => {
    for (let seed = 1; seed <= 12; seed++) {
      for (const store of cluster.stores) await store.host.close();
      await start(seed);
      const [old, restarted, behind] = await cluster.leaderFirst();
      cluster.net.cut(old.name, behind.name);
      await cluster.write("two", [old, restarted]);
      await cluster.time.advance(1_000 + 40 * seed);
      restarted.kill();
      cluster.net.cut(old.name, restarted.name);
      await restarted.open();
      await cluster.elected(7, old);
      const asked = follow(old.node().readIndex());
      await cluster.time.advance(10);
      equal(asked.done, false, `seed ${seed}: the old leader still answers by its lease`);
    }
  });

  it("are not answered by a leader that was cut off for an election timeout", async () => {
    const old = cluster.leader() as TestStore;
    cluster.net.isolate(old.name, cluster.names);
    await cluster.time.until("a new leader", () => cluster.others(old).some((store) => store.node().isLeader));
    const asked = follow(old.node().readIndex());
    await cluster.time.advance(5_000);
    equal(asked.done, false);
  });
});

describe("raft host: who leads, who is told", () => {
  let cluster: TestCluster;
  const peersWith = (groupId: number, priorities: readonly number[]): PeerInfo[] =>
    cluster.stores.map(({ storeId }, i) => ({
      peerId: groupId * 10 + storeId,
      storeId,
      role: "voter",
      priority: priorities[i] ?? -1,
    }));

  beforeEach(() => {
    cluster = new TestCluster();
  });

  afterEach(() => cluster.assertNoFatal());

  it("the peer of the highest priority is elected, and the next one when it is gone", async () => {
    await cluster.start(3, []);
    const groups = [21, 22, 23, 24, 25];
    for (const groupId of groups) cluster.addGroup(groupId, peersWith(groupId, [80, 100, 0]));
    for (const groupId of groups) equal((await cluster.elected(groupId)).storeId, 2);
    cluster.store(2).kill();
    for (const groupId of groups) equal((await cluster.elected(groupId, cluster.store(2))).storeId, 1);
  });

  it("a peer of a higher priority that returns leads only after a transfer", async () => {
    await cluster.start(3, []);
    cluster.addGroup(21, peersWith(21, [80, 100, 0]));
    cluster.store(2).kill();
    equal((await cluster.elected(21)).storeId, 1);
    await cluster.store(2).open();
    await cluster.time.advance(10_000);
    equal(cluster.leader(21)?.storeId, 1);
    await cluster.succeed(cluster.store(1).node(21).transferLeadershipTo(212));
    equal((await cluster.elected(21)).storeId, 2);
  });

  it("a majority in which only a peer of priority 0 has the whole log elects it when it is told to campaign", async () => {
    await cluster.start(3, []);
    cluster.addGroup(21, peersWith(21, [80, 100, 0]));
    await cluster.write("one", cluster.stores, 21);
    cluster.store(1).kill();
    await cluster.write("two", cluster.others(cluster.store(1)), 21);
    cluster.store(2).kill();
    await cluster.store(1).open();
    await cluster.time.advance(20_000);
    equal(cluster.leader(21), undefined);
    cluster.store(3).node(21).campaign();
    equal((await cluster.elected(21)).storeId, 3);
  });

  it("leaders of quiesced groups are transferred too when the disk of their process does not answer", async () => {
    await cluster.start(3, [7, 8]);
    for (const groupId of [7, 8]) await cluster.write("one", cluster.stores, groupId);
    const stalled = cluster.leader(7) as TestStore;
    await cluster.moveLeaders([7, 8], stalled);
    await cluster.time.until("they rest", () => stalled.host.stats().quietGroups === 2);
    const release = stalled.holdSyncs("log");
    stalled.node(8).apply({ data: Buffer.from("two") });
    const since = cluster.time.nowMs;
    await cluster.time.until("others lead both", () =>
      [7, 8].every((groupId) => cluster.others(stalled).some((store) => store.node(groupId).isLeader)),
    );
    // An election timeout until the stall counts as one, and no other after it.
    ok(cluster.time.nowMs - since < 1_500, `took ${cluster.time.nowMs - since} ms`);
    ok(stalled.host.stats().isDiskStalled);
    release();
    for (const groupId of [7, 8]) await cluster.write("three", cluster.stores, groupId);
  });

  it("a message for a newer peer of a group is told while the older one runs, and makes the newer one after it", async () => {
    const newer: UnknownPeerMessage[] = [];
    await cluster.start(3);
    await cluster.write("one");
    cluster.hostOptions = { onNewerPeer: (message) => newer.push(message) };
    const [leader, moved] = await cluster.leaderFirst();
    moved.kill();
    await cluster.succeed(leader.node().removePeer(10 + moved.storeId));
    await cluster.succeed(leader.node().addPeer(learner(moved.storeId, 99)));
    await moved.open();
    await cluster.time.until("told", () => newer.length > 0);
    const [first] = newer;
    deepEqual([first?.groupId, first?.toPeer, first?.fromStore], [7, 99, leader.storeId]);
    equal(moved.node().peerId, 10 + moved.storeId);
    moved.data.delete(7);
    moved.machines.delete(7);
    await moved.host.destroyGroup(7, { confVer: 3, version: 1 });
    await cluster.time.until("the newer one has it all", () => moved.hasApplied("one"));
    equal(moved.node().peerId, 99);
  });

  it("a store that moved is found by asking for its address again when the stream breaks", async () => {
    await cluster.start(3);
    await cluster.write("one");
    const leader = cluster.leader() as TestStore;
    const asked: number[] = [];
    const [moved] = cluster.others(leader) as [TestStore];
    const get = cluster.addresses.get.bind(cluster.addresses);
    cluster.addresses.get = (storeId) => {
      asked.push(storeId);
      return get(storeId);
    };
    moved.kill();
    cluster.addresses.set(moved.storeId, "nowhere");
    await cluster.time.advance(3_000);
    ok(asked.includes(moved.storeId));
    await moved.open();
    cluster.addresses.delete(moved.storeId);
    await cluster.write("two");
    deepEqual(moved.texts(), ["one", "two"]);
  });

  it("a dump names links, log and groups, those with a problem among them", async () => {
    await cluster.start(3);
    await cluster.write("one");
    const [leader, gone, left] = await cluster.leaderFirst();
    gone.kill();
    await cluster.time.advance(1_000);
    const text = leader.host.describe();
    match(text, new RegExp(`^raft host of store ${leader.storeId}, cluster 1, incarnation 1$`, "m"));
    match(text, new RegExp(`^link to store ${gone.storeId}: waiting, .* [1-9]\\d* failures$`, "m"));
    match(text, new RegExp(`^link to store ${left.storeId}: open, `, "m"));
    match(text, /^log: segments=1 /m);
    match(
      text,
      new RegExp(`^group 7 peer ${10 + leader.storeId}: leader, term \\d+, leader ${10 + leader.storeId}, `, "m"),
    );
  });
});

describe("raft host: long Ready cycles", () => {
  it("sends heartbeats on every late tick", async () => {
    const cluster = new TestCluster();
    await cluster.start(3);
    await cluster.write("one");
    const leader = cluster.leader(7) as TestStore;
    await cluster.time.advance(20);
    for (let tick = 0; tick < 4; tick++) {
      cluster.net.counts.clear();
      cluster.time.stall(200);
      await cluster.time.advance(20);
      ok(
        [...cluster.net.counts.keys()].some((where) => where.startsWith(`${BATCHES} ${leader.name}>`)),
        `tick ${tick}`,
      );
    }
  });
});
