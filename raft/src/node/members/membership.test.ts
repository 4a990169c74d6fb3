import { deepEqual, equal, ok } from "node:assert/strict";
import { TestWorld, type TestStore } from "../testing/test-store.js";

describe("raft host: membership changes", () => {
  let world: TestWorld;

  beforeEach(async () => {
    world = new TestWorld();
    await world.start(3);
  });

  afterEach(() => world.assertNoFatal());

  it("adds a learner on a new store, promotes it, and removes another member", async () => {
    await world.write("one");
    const fourth = await world.addStore();
    const leader = world.leader() as TestStore;
    equal(await world.errorOf(leader.node().addPeer({ peerId: 14, storeId: 4, role: "learner" })), undefined);
    await world.time.until("the learner has it all", () => fourth.machines.get(7)?.data.texts.includes("one") ?? false);
    deepEqual(fourth.unknown[0]?.startKey, Buffer.from("a"));
    const progress = leader
      .node()
      .status()
      .progress.find(({ peerId }) => peerId === 14);
    equal(progress?.role, "learner");
    await world.time.until("caught up", () =>
      leader
        .node()
        .status()
        .progress.every(({ isCaughtUp }) => isCaughtUp),
    );
    equal(await world.errorOf(leader.node().addPeer({ peerId: 14, storeId: 4, role: "voter" })), undefined);
    deepEqual(leader.node().status().confState.voters, [11, 12, 13, 14]);
    const removed = world.stores.find((store) => store !== leader && store !== fourth) as TestStore;
    equal(await world.errorOf(leader.node().removePeer(10 + removed.storeId)), undefined);
    await world.write("two", [leader, fourth]);
    equal(fourth.node().listPeers().length, 3);
    ok(
      fourth
        .node()
        .listPeers()
        .every(({ storeId }) => storeId !== 0),
    );
  });

  it("takes a repeated request as done", async () => {
    const leader = await world.elected();
    await world.write("one");
    equal(await world.errorOf(leader.node().addPeer({ peerId: 12, storeId: 2, role: "voter" })), undefined);
    equal(await world.errorOf(leader.node().removePeer(99)), undefined);
  });

  it("refuses a second change while one runs", async () => {
    await world.write("one");
    const leader = world.leader() as TestStore;
    await world.addStore();
    const first = leader.node().addPeer({ peerId: 14, storeId: 4, role: "learner" });
    const second = await world.errorOf(leader.node().addPeer({ peerId: 15, storeId: 4, role: "learner" }));
    equal(second?.code, "CONF_CHANGE_BUSY");
    equal(await world.errorOf(first), undefined);
  });

  it("refuses changes that make no sense, with a reason", async () => {
    await world.write("one");
    const node = (world.leader() as TestStore).node();
    equal((await world.errorOf(node.addPeer({ peerId: 12, storeId: 9, role: "voter" })))?.code, "OPERATION_REFUSED");
    equal((await world.errorOf(node.addPeer({ peerId: 12, storeId: 2, role: "learner" })))?.code, "OPERATION_REFUSED");
    const follower = world.stores.find((store) => !store.node().isLeader) as TestStore;
    equal((await world.errorOf(follower.node().removePeer(11)))?.code, "NOT_LEADER");
  });

  it("gives a change that the state machine refuses no effect on any replica", async () => {
    await world.write("one");
    for (const store of world.stores) store.machine().accept = ({ changes }) => changes[0]?.action !== "remove";
    const leader = world.leader() as TestStore;
    const victim = world.stores.find((store) => store !== leader) as TestStore;
    const error = await world.errorOf(leader.node().removePeer(10 + victim.storeId));
    equal(error?.code, "OPERATION_REFUSED");
    await world.write("two");
    for (const store of world.stores) deepEqual(store.node().status().confState.voters, [11, 12, 13]);
    equal(await world.errorOf(leader.node().addPeer({ peerId: 14, storeId: 4, role: "learner" })), undefined);
  });

  it("lets a leader remove itself: it steps down and the others elect", async () => {
    await world.write("one");
    const leader = world.leader() as TestStore;
    equal(await world.errorOf(leader.node().removePeer(10 + leader.storeId)), undefined);
    equal(leader.node().isLeader, false);
    const rest = world.stores.filter((store) => store !== leader);
    await world.time.until("a new leader", () => rest.some((store) => store.node().isLeader));
    await world.write("two", rest);
  });

  it("keeps a leader of two voters from removing itself: the other might never hear that it is alone", async () => {
    await world.write("one");
    const leader = world.leader() as TestStore;
    const [other, third] = world.stores.filter((store) => store !== leader) as [TestStore, TestStore];
    equal(await world.errorOf(leader.node().removePeer(10 + third.storeId)), undefined);
    equal((await world.errorOf(leader.node().removePeer(10 + leader.storeId)))?.code, "OPERATION_REFUSED");
    await world.time.until("the other knows", () => other.node().listPeers().length === 2);
    equal(await world.errorOf(leader.node().transferLeadershipTo(10 + other.storeId)), undefined);
    equal(await world.errorOf(other.node().removePeer(10 + leader.storeId)), undefined);
    await world.write("two", [other]);
  });

  it("keeps the membership over a restart", async () => {
    await world.write("one");
    await world.addStore();
    const leader = world.leader() as TestStore;
    await world.errorOf(leader.node().addPeer({ peerId: 14, storeId: 4, role: "learner" }));
    await world.write("two");
    for (const store of world.stores) store.kill();
    for (const store of world.stores) await store.open();
    await world.write("three");
    for (const store of world.stores) deepEqual(store.node().status().confState.learners, [14]);
  });

  it("serves CliService from any process", async () => {
    await world.write("one");
    const leader = world.leader() as TestStore;
    const { CliMethods, PeerRole } = await import("@rhea/proto");
    const channel = world.net.of("tool").connect(leader.name);
    let peers: number[] = [];
    const ask = async (): Promise<void> => {
      const request = { groupId: 7, peer: { peerId: 14, storeId: 4, role: PeerRole.LEARNER } };
      await channel.unary(CliMethods.AddPeer, request, { timeoutMs: 1_000 });
      const answer = await channel.unary(CliMethods.GetPeers, { groupId: 7 }, { timeoutMs: 1_000 });
      peers = answer.peers.map(({ peerId }) => peerId);
      equal(answer.leader?.storeId, leader.storeId);
    };
    equal(await world.errorOf(ask()), undefined);
    deepEqual(peers, [11, 12, 13, 14]);
    const unknown = channel.unary(CliMethods.GetLeader, { groupId: 99 }, { timeoutMs: 1_000 }).then(() => undefined);
    equal((await world.errorOf(unknown))?.code, "REGION_NOT_FOUND");
  });
});
