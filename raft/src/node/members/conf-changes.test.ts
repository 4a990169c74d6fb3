import { deepEqual, equal, match, ok } from "node:assert/strict";
import { EMPTY_CONF_STATE } from "../../core/index.js";
import type { PeerInfo } from "../api.js";
import { learner, rolesOf, TestCluster, voter, type TestStore } from "../testing/test-store.js";

describe("raft host: changes of the configuration", () => {
  let cluster: TestCluster;

  /** Notes that the request may fail before anybody waits for it. */
  function begun(request: Promise<void>): Promise<void> {
    request.catch(() => undefined);
    return request;
  }

  const roles = (store: TestStore): string => rolesOf(store.node().listPeers());
  /** The member on a store, as `at` knows it. */
  const memberOn = (storeId: number, at: TestStore): PeerInfo | undefined => {
    const peers = at.node().listPeers();
    return peers.find((peer) => peer.storeId === storeId);
  };

  beforeEach(async () => {
    cluster = new TestCluster();
    await cluster.start(3);
    await cluster.write("one");
  });

  afterEach(() => cluster.assertNoFatal());

  it("makes a new voter a learner first, and promotes it when it has the log", async () => {
    const fourth = await cluster.addStore();
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addPeer(voter(4)));
    deepEqual(leader.node().status().confState.voters, [11, 12, 13, 14]);
    ok(fourth.texts().includes("one"), "it had the log before it voted");
    const configurations = leader.machine().eventsOf("configuration");
    deepEqual(configurations, ["configuration 11 12 13 14l", "configuration 11 12 13 14"]);
  });

  it("adds a voter at once where the caller vouches for it", async () => {
    await cluster.addStore();
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addPeer(voter(4), { withoutCatchUp: true }));
    const configurations = leader.machine().eventsOf("configuration");
    deepEqual(configurations, ["configuration 11 12 13 14"]);
  });

  it("gives up a learner that gets nowhere, says how far it came, and takes it out again", async () => {
    const leader = await cluster.elected();
    const startMs = cluster.time.nowMs;
    const error = await cluster.errorOf(leader.node().addPeer(voter(9)));
    const tookMs = cluster.time.nowMs - startMs;
    equal(error?.code, "OPERATION_REFUSED");
    match(error.message, /addPeer: peer 19 is not catching up: it has no log entries, and made no progress for \d+ ms/);
    ok(tookMs >= 5_900 && tookMs < 9_000, `${tookMs} ms`);
    deepEqual(leader.node().status().confState, { ...EMPTY_CONF_STATE, voters: [11, 12, 13] });
    await cluster.succeed(leader.node().addPeer(learner(9)));
  });

  it("takes no learner out that was there before", async () => {
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addPeer(learner(9)));
    const error = await cluster.errorOf(leader.node().addPeer(voter(9), { catchUpTimeoutMs: 500 }));
    equal(error?.code, "OPERATION_REFUSED");
    equal(roles(leader), "11 12 13 19l");
  });

  it("refuses every other change while a learner catches up, and serves on", async () => {
    const leader = await cluster.elected();
    const first = begun(leader.node().addPeer(voter(9), { catchUpTimeoutMs: 2_000 }));
    await cluster.time.advance(300);
    for (const request of [
      () => leader.node().addPeer(learner(8)),
      () => leader.node().removePeer(19),
      () => leader.node().changePeers([voter(1), voter(2)]),
      () => leader.node().addPeer(voter(9)),
    ]) {
      equal((await cluster.errorOf(request()))?.code, "CONF_CHANGE_BUSY");
    }
    await cluster.succeed(leader.node().addPeer(voter(1)));
    await cluster.write("two");
    equal((await cluster.errorOf(first))?.code, "OPERATION_REFUSED");
  });

  it("waits for a learner as long as it gets on, under writes", async () => {
    const leader = await cluster.elected();
    const fourth = await cluster.addStore();
    fourth.createsPeers = false;
    const request = begun(leader.node().addPeer(voter(4), { catchUpMargin: 3 }));
    await cluster.time.advance(4_500);
    equal(roles(leader), "11 12 13 14l");
    fourth.createsPeers = true;
    for (let i = 0; i < 20; i++) leader.node().apply({ data: Buffer.from(`w${i}`) });
    await cluster.succeed(request);
    await cluster.write("two");
  });

  it("changes several voters in one joint change, with the new ones caught up first", async () => {
    const [fourth, fifth] = [await cluster.addStore(), await cluster.addStore()];
    const [leader, leaving] = await cluster.leaderFirst();
    const staying = [1, 2, 3].filter((id) => id !== leaving.storeId).map((id) => voter(id));
    await cluster.succeed(leader.node().changePeers([...staying, voter(4), voter(5)]));
    const voters = [...staying.map(({ peerId }) => peerId), 14, 15].sort((a, b) => a - b);
    deepEqual(leader.node().status().confState, { ...EMPTY_CONF_STATE, voters });
    ok(fourth.texts().includes("one") && fifth.texts().includes("one"));
    await cluster.write("two", [leader, fourth, fifth]);
    await cluster.succeed(leader.node().changePeers([...staying, voter(4), voter(5)]));
  });

  it("keeps learners that are not named, demotes and promotes those that are", async () => {
    await cluster.addStore();
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addLearners([learner(4), learner(9)]));
    equal(roles(leader), "11 12 13 14l 19l");
    const demoted = cluster.others(leader).find(({ storeId }) => storeId <= 3) as TestStore;
    const kept = [1, 2, 3].filter((id) => id !== demoted.storeId).map((id) => voter(id));
    await cluster.succeed(leader.node().changePeers([...kept, voter(4), learner(demoted.storeId)]));
    const expected = new Map([11, 12, 13, 14].map((id) => [id, `${id}`]));
    expected.set(10 + demoted.storeId, `${10 + demoted.storeId}l`);
    equal(roles(leader), [...expected.values(), "19l"].join(" "));
    await cluster.write("two", [leader, demoted]);
  });

  it("replaces the leader too: leadership goes to a voter that stays, within the change", async () => {
    const [fourth, fifth, sixth] = [await cluster.addStore(), await cluster.addStore(), await cluster.addStore()];
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().changePeers([voter(4), voter(5), voter(6)]));
    const next = await cluster.elected(7, leader);
    equal(next.storeId >= 4, true);
    deepEqual(next.node().status().confState.voters, [14, 15, 16]);
    deepEqual(next.node().status().confState.votersOutgoing, []);
    for (const store of [1, 2, 3]) cluster.store(store).kill();
    await cluster.write("two", [fourth, fifth, sixth]);
  });

  it("goes down to one voter that is not the leader, which is then alone", async () => {
    const [leader, last] = await cluster.leaderFirst();
    await cluster.succeed(leader.node().changePeers([voter(last.storeId)]));
    for (const store of cluster.others(last)) store.kill();
    await cluster.write("two", [last]);
    deepEqual(last.node().status().confState.voters, [10 + last.storeId]);
  });

  it("finishes a joint configuration when the leader is lost in the middle of it", async () => {
    await cluster.addStore();
    const leader = await cluster.elected();
    const goal = [1, 2, 3, 4].filter((id) => id !== leader.storeId).map((id) => voter(id));
    await cluster.succeed(leader.node().addPeer(learner(4)));
    await cluster.time.advance(1_000);
    const request = begun(leader.node().changePeers(goal));
    // The moment the joint configuration is in effect at the leader it is killed.
    await cluster.time.until("joint", () => leader.node().status().confState.votersOutgoing.length > 0);
    leader.kill();
    const error = await cluster.errorOf(request);
    ok(error?.code === "SHUTTING_DOWN" || error === undefined, error?.code);
    const next = await cluster.elected(7, leader);
    await cluster.time.until("out of the joint configuration", () => {
      const { voters, votersOutgoing } = next.node().status().confState;
      return votersOutgoing.length === 0 && !voters.includes(10 + leader.storeId);
    });
    await cluster.write("two", cluster.others(leader));
    await leader.open();
    await cluster.write("three", cluster.others(leader));
  });

  it("finishes a joint configuration after all processes were killed in it", async () => {
    await cluster.addStore();
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addPeer(learner(4)));
    await cluster.time.advance(1_000);
    const goal = [1, 2, 3, 4].filter((id) => id !== leader.storeId).map((id) => voter(id));
    const request = begun(leader.node().changePeers(goal));
    await cluster.time.until("joint everywhere", () =>
      cluster.stores.every((store) => store.node().status().confState.votersOutgoing.length > 0),
    );
    for (const store of cluster.stores) store.kill();
    await cluster.errorOf(request);
    for (const store of cluster.stores) await store.open();
    await cluster.time.until("the change is finished", () =>
      cluster.stores.some((store) => {
        const { voters, votersOutgoing } = store.node().status().confState;
        return store.node().isLeader && votersOutgoing.length === 0 && !voters.includes(10 + leader.storeId);
      }),
    );
    await cluster.write("two", cluster.others(leader));
  });

  it("leaves no empty entries in the log while an earlier change is not applied", async () => {
    const leader = await cluster.elected();
    leader.machine().beforeApply = () => new Promise(() => undefined);
    leader.node().apply({ data: Buffer.from("stuck") });
    const first = begun(leader.node().addPeer(learner(4)));
    await cluster.time.advance(500);
    const { lastIndex } = leader.node().status();
    equal((await cluster.errorOf(leader.node().addPeer(learner(5))))?.code, "CONF_CHANGE_BUSY");
    await cluster.time.advance(500);
    equal(leader.node().status().lastIndex, lastIndex);
    leader.kill();
    await cluster.errorOf(first);
  });

  it("tells whoever waits when leadership is lost while a learner catches up", async () => {
    const leader = await cluster.elected();
    const request = begun(leader.node().addPeer(voter(9)));
    await cluster.time.advance(500);
    const [other] = cluster.others(leader) as [TestStore];
    await cluster.succeed(leader.node().transferLeadershipTo(10 + other.storeId));
    const error = await cluster.errorOf(request);
    equal(error?.code, "NOT_LEADER");
    equal(error.details.leader?.peerId, 10 + other.storeId);
    // The next leader takes the request up where it was.
    await cluster.succeed(other.node().removePeer(19));
  });

  it("does not say that a change failed which the next leader commits", async () => {
    await cluster.addStore();
    const [leader, a, b] = await cluster.leaderFirst();
    // The leader's entry reaches one follower, but no response comes back.
    cluster.net.sim.intercept = (path, from, to, bytes) =>
      path.includes("Messages") && to === leader.name && from !== leader.name ? undefined : bytes;
    const request = begun(leader.node().addPeer(learner(4)));
    await cluster.time.advance(400);
    cluster.net.isolate(leader.name, cluster.names);
    cluster.net.sim.intercept = undefined;
    const next = await cluster.elected(7, leader);
    cluster.net.heal();
    await cluster.time.until("the learner is in", () => roles(next).includes("14l"));
    const error = await cluster.errorOf(request);
    ok(error === undefined || error.details.maybeApplied === true, error?.message);
    equal([a, b].includes(next), true);
  });

  it("sets, adds and removes learners", async () => {
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addLearners([learner(4), learner(5)]));
    await cluster.succeed(leader.node().resetLearners([learner(5), learner(6)]));
    equal(roles(leader), "11 12 13 15l 16l");
    await cluster.succeed(leader.node().removeLearners([15, 99]));
    await cluster.succeed(leader.node().removeLearners([15]));
    await cluster.succeed(leader.node().resetLearners([]));
    equal(roles(leader), "11 12 13");
    equal((await cluster.errorOf(leader.node().removeLearners([12])))?.code, "OPERATION_REFUSED");
    equal((await cluster.errorOf(leader.node().addLearners([learner(2)])))?.code, "OPERATION_REFUSED");
    equal((await cluster.errorOf(leader.node().resetLearners([learner(3)])))?.code, "OPERATION_REFUSED");
  });

  it("makes a follower of a learner that has caught up, and of nobody else", async () => {
    await cluster.addStore();
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addPeer(learner(4)));
    await cluster.succeed(leader.node().learnerToFollower(14));
    await cluster.succeed(leader.node().learnerToFollower(14));
    equal(roles(leader), "11 12 13 14");
    equal((await cluster.errorOf(leader.node().learnerToFollower(77)))?.code, "NOT_FOUND");
  });

  it("refuses configurations that make no sense, each with its reason", async () => {
    const leader = await cluster.elected();
    const node = leader.node();
    const cases: readonly [() => Promise<void>, string, RegExp][] = [
      [() => node.changePeers([]), "OPERATION_REFUSED", /has no voter/],
      [() => node.changePeers([learner(1)]), "OPERATION_REFUSED", /has no voter/],
      [() => node.changePeers([voter(1), voter(1)]), "OPERATION_REFUSED", /named twice/],
      [() => node.changePeers([voter(1), voter(1, 99)]), "OPERATION_REFUSED", /two peers on one store/],
      [() => node.changePeers([voter(9, 11)]), "OPERATION_REFUSED", /peer 11 is on store 1, not 9/],
      [() => node.changePeers([{ peerId: 14, storeId: 0, role: "voter" }]), "INVALID_ARGUMENT", /without its store/],
      [() => node.addPeer({ ...voter(2), priority: -2 }), "INVALID_ARGUMENT", /priority of peer 12 is -2/],
      [() => node.changePeers([{ ...voter(1), priority: 0.5 }]), "INVALID_ARGUMENT", /priority of peer 11 is 0.5/],
      [() => node.addPeer(learner(2)), "OPERATION_REFUSED", /is already a voter/],
    ];
    for (const [request, code, why] of cases) {
      const error = await cluster.errorOf(request());
      equal(error?.code, code);
      match(error.message, why);
    }
    const follower = cluster.others(leader)[0] as TestStore;
    const error = await cluster.errorOf(follower.node().changePeers([voter(1)]));
    equal(error?.code, "NOT_LEADER");
    equal(error.details.leader?.storeId, leader.storeId);
  });

  it("gives a peer without an id one that is never given again, and knows it by its store", async () => {
    await cluster.addStore();
    const leader = await cluster.elected();
    const nameless: PeerInfo = { peerId: 0, storeId: 4, role: "voter", address: "d.example:4" };
    await cluster.succeed(leader.node().addPeer(nameless));
    const first = memberOn(4, leader);
    ok((first?.peerId ?? 0) > 1_000);
    equal(first?.role, "voter");
    equal(first.address, "d.example:4");
    await cluster.succeed(leader.node().addPeer(nameless));
    await cluster.succeed(leader.node().removePeer(first.peerId));
    await cluster.succeed(leader.node().addPeer({ ...nameless, role: "learner" }));
    const second = memberOn(4, leader);
    ok((second?.peerId ?? 0) > first.peerId);
  });

  it("tells all members a new address or priority of one of them", async () => {
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addPeer({ ...voter(2), address: "b:2", priority: 7 }));
    await cluster.write("two");
    for (const store of cluster.stores) deepEqual(memberOn(2, store), { ...voter(2), address: "b:2", priority: 7 });
    await cluster.succeed(leader.node().addPeer(voter(2)));
    const index = leader.node().status().lastIndex;
    await cluster.succeed(leader.node().addPeer({ ...voter(2), address: "b:2" }));
    equal(leader.node().status().lastIndex, index);
  });

  it("hands leadership to the voter that follows closest where any will do", async () => {
    const [leader, cut, near] = await cluster.leaderFirst();
    cluster.net.isolate(cut.name, cluster.names);
    await cluster.write("two", [leader, near]);
    await cluster.time.advance(1_000);
    await cluster.succeed(leader.node().transferLeadershipTo("any"));
    equal(near.node().isLeader, true);
    cluster.net.isolate(near.name, cluster.names);
    await cluster.time.advance(3_000);
    const alone = await cluster.errorOf(near.node().transferLeadershipTo("any"));
    ok(alone?.code === "TRANSFER_FAILED" || alone?.code === "NOT_LEADER", alone?.code);
  });

  it("hands no leadership to a voter that is never to be elected, and of equals to the one of higher priority", async () => {
    const [leader, never, low] = await cluster.leaderFirst();
    const fourth = await cluster.addStore();
    await cluster.succeed(leader.node().addPeer({ ...voter(4), priority: 9 }));
    await cluster.succeed(leader.node().addPeer({ ...voter(never.storeId), priority: 0 }));
    await cluster.succeed(leader.node().addPeer({ ...voter(low.storeId), priority: 2 }));
    await cluster.time.advance(1_000);
    await cluster.succeed(leader.node().transferLeadershipTo("any"));
    equal(fourth.node().isLeader, true);
  });

  it("lists who is alive, at the leader", async () => {
    await cluster.addStore();
    const leader = await cluster.elected();
    await cluster.succeed(leader.node().addLearners([learner(4), learner(9)]));
    await cluster.time.advance(1_000);
    const [cut] = cluster.others(leader) as [TestStore];
    equal(rolesOf(leader.node().listAlivePeers()), "11 12 13");
    equal(rolesOf(leader.node().listAliveLearners()), "14l");
    cut.kill();
    await cluster.time.advance(2_000);
    const alive = leader.node().listAlivePeers();
    ok(!alive.some(({ storeId }) => storeId === cut.storeId));
  });
});
