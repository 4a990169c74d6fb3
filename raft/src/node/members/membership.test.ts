import { deepEqual, equal, ok } from "node:assert/strict";
import { CliMethods, PeerRole } from "@rhea/proto";
import { learner, TestCluster, voter, type TestStore } from "../testing/test-store.js";

describe("raft host: membership changes", () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = new TestCluster();
    await cluster.start(3);
    await cluster.write("one");
  });

  afterEach(() => cluster.assertNoFatal());

  it("adds a learner on a new store, promotes it, and removes another member", async () => {
    const fourth = await cluster.addStore();
    const leader = cluster.leader() as TestStore;
    await cluster.succeed(leader.node().addPeer(learner(4)));
    await cluster.time.until("the learner has it all", () => fourth.hasApplied("one"));
    deepEqual(fourth.unknown[0]?.startKey, Buffer.from("a"));
    equal(leader.progressOf(fourth)?.role, "learner");
    const progress = () => leader.node().status().progress;
    await cluster.time.until("caught up", () => progress().every(({ isCaughtUp }) => isCaughtUp));
    await cluster.succeed(leader.node().addPeer(voter(4)));
    deepEqual(leader.node().status().confState.voters, [11, 12, 13, 14]);
    const removed = cluster.stores.find((store) => store !== leader && store !== fourth) as TestStore;
    await cluster.succeed(leader.node().removePeer(10 + removed.storeId));
    await cluster.write("two", [leader, fourth]);
    const peers = fourth.node().listPeers();
    equal(peers.length, 3);
    ok(peers.every(({ storeId }) => storeId !== 0));
  });

  it("takes a repeated request as done", async () => {
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addPeer(voter(2)));
    await cluster.succeed(leader.node().removePeer(99));
  });

  it("refuses a second change while one runs", async () => {
    const leader = cluster.leader() as TestStore;
    await cluster.addStore();
    const first = leader.node().addPeer(learner(4));
    const second = await cluster.errorOf(leader.node().addPeer(learner(4, 15)));
    equal(second?.code, "CONF_CHANGE_BUSY");
    await cluster.succeed(first);
  });

  it("refuses changes that make no sense, with a reason", async () => {
    const node = (cluster.leader() as TestStore).node();
    equal((await cluster.errorOf(node.addPeer(voter(9, 12))))?.code, "OPERATION_REFUSED");
    equal((await cluster.errorOf(node.addPeer(learner(2))))?.code, "OPERATION_REFUSED");
    const follower = cluster.stores.find((store) => !store.node().isLeader) as TestStore;
    equal((await cluster.errorOf(follower.node().removePeer(11)))?.code, "NOT_LEADER");
  });

  it("gives a change that the state machine refuses no effect on any replica", async () => {
    for (const store of cluster.stores) store.machine().accept = ({ changes }) => changes[0]?.action !== "remove";
    const [leader, victim] = await cluster.leaderFirst();
    const error = await cluster.errorOf(leader.node().removePeer(10 + victim.storeId));
    equal(error?.code, "OPERATION_REFUSED");
    await cluster.write("two");
    for (const store of cluster.stores) deepEqual(store.node().status().confState.voters, [11, 12, 13]);
    await cluster.succeed(leader.node().addPeer(learner(4)));
  });

  it("lets a leader remove itself: it steps down and the others elect", async () => {
    const leader = cluster.leader() as TestStore;
    await cluster.succeed(leader.node().removePeer(10 + leader.storeId));
    equal(leader.node().isLeader, false);
    const rest = cluster.others(leader);
    await cluster.time.until("a new leader", () => rest.some((store) => store.node().isLeader));
    await cluster.write("two", rest);
  });

  it("keeps a leader of two voters from removing itself: the other might never hear that it is alone", async () => {
    const [leader, other, third] = await cluster.leaderFirst();
    await cluster.succeed(leader.node().removePeer(10 + third.storeId));
    equal((await cluster.errorOf(leader.node().removePeer(10 + leader.storeId)))?.code, "OPERATION_REFUSED");
    await cluster.time.until("the other knows", () => other.node().listPeers().length === 2);
    await cluster.succeed(leader.node().transferLeadershipTo(10 + other.storeId));
    await cluster.succeed(other.node().removePeer(10 + leader.storeId));
    await cluster.write("two", [other]);
  });

  it("keeps the membership over a restart", async () => {
    await cluster.addStore();
    const leader = cluster.leader() as TestStore;
    await cluster.errorOf(leader.node().addPeer(learner(4)));
    await cluster.write("two");
    for (const store of cluster.stores) store.kill();
    for (const store of cluster.stores) await store.open();
    await cluster.write("three");
    for (const store of cluster.stores) deepEqual(store.node().status().confState.learners, [14]);
  });

  it("serves CliService from any process", async () => {
    const leader = cluster.leader() as TestStore;
    const channel = cluster.net.of("tool").connect(leader.name);
    let peers: number[] = [];
    const ask = async (): Promise<void> => {
      const request = { groupId: 7, peer: { peerId: 14, storeId: 4, role: PeerRole.LEARNER } };
      await channel.unary(CliMethods.AddPeer, request, { timeoutMs: 1_000 });
      const answer = await channel.unary(CliMethods.GetPeers, { groupId: 7 }, { timeoutMs: 1_000 });
      peers = answer.peers.map(({ peerId }) => peerId);
      equal(answer.leader?.storeId, leader.storeId);
    };
    await cluster.succeed(ask());
    deepEqual(peers, [11, 12, 13, 14]);
    const unknown = channel.unary(CliMethods.GetLeader, { groupId: 99 }, { timeoutMs: 1_000 }).then(() => undefined);
    equal((await cluster.errorOf(unknown))?.code, "REGION_NOT_FOUND");
  });
});
