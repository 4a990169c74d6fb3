import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { mock } from "node:test";
import type { RheaError } from "@rhea/common";
import { CliMethods } from "@rhea/proto";
import type { PeerInfo } from "../../node/index.js";
import { rolesOf, TestCluster, type TestStore } from "../../node/testing/test-store.js";
import { createCliService, type CliService } from "./admin-client.js";
import { createRouteTable } from "./route-table.js";
import type { Configuration } from "./configuration.js";

const GROUP = 7;
const peer = (storeId: number, role: PeerInfo["role"] = "voter"): PeerInfo => ({
  peerId: 10 + storeId,
  storeId,
  role,
  address: `store-${storeId}`,
});
const THREE: Configuration = [peer(1), peer(2), peer(3)];

describe("CliService client", () => {
  let cluster: TestCluster;
  let cli: CliService;

  const run = <T>(call: Promise<T>, limitMs = 60_000): Promise<T> => cluster.time.finish(call, limitMs);

  async function failure(call: Promise<unknown>): Promise<RheaError> {
    const error = await cluster.errorOf(call, 60_000);
    ok(error, "the call succeeded");
    return error;
  }

  beforeEach(async () => {
    cluster = new TestCluster();
    await cluster.start(3);
    await cluster.write("one");
    const { time } = cluster;
    cli = createCliService({
      net: cluster.net.of("tool"),
      clock: time.clock,
      scheduler: time.scheduler,
      timeoutMs: 10_000,
    });
  });

  afterEach(() => {
    cli.close();
    cluster.assertNoFatal();
  });

  it("finds the leader by any member's address, and says where it is", async () => {
    const leader = await cluster.elected();
    for (const one of THREE) {
      const found = await run(cli.getLeader(GROUP, [one]));
      equal(found.storeId, leader.storeId);
      equal(found.address, leader.name);
    }
    equal((await run(cli.getLeader(GROUP, [{ ...peer(9) }, ...THREE]))).storeId, leader.storeId);
  });

  it("changes members, learners and the leader", async () => {
    await cluster.addStore();
    await cluster.addStore();
    equal(rolesOf(await run(cli.addPeer(GROUP, THREE, peer(4)))), "11 12 13 14");
    equal(rolesOf(await run(cli.addPeer(GROUP, THREE, peer(4)))), "11 12 13 14");
    equal(rolesOf(await run(cli.addLearners(GROUP, THREE, [peer(5)]))), "11 12 13 14 15l");
    equal(rolesOf(await run(cli.getLearners(GROUP, THREE))), "15l");
    equal(rolesOf(await run(cli.getAliveLearners(GROUP, THREE))), "15l");
    equal(rolesOf(await run(cli.learnerToFollower(GROUP, THREE, peer(5)))), "11 12 13 14 15");
    const moved = await run(cli.changePeers(GROUP, THREE, [peer(3), peer(4), peer(5)]));
    equal(rolesOf(moved.filter(({ role }) => role === "voter")), "13 14 15");
    equal(rolesOf(await run(cli.getPeers(GROUP, [peer(3)]))), "13 14 15");
    await run(cli.transferLeader(GROUP, [peer(3)], peer(5)));
    equal((await run(cli.getLeader(GROUP, [peer(3)]))).peerId, 15);
    await run(cli.transferLeader(GROUP, [peer(3)], "any"));
    ok((await run(cli.getLeader(GROUP, [peer(3)]))).peerId !== 15);
    // By its address, as somebody knows it who was never told an id.
    equal(rolesOf(await run(cli.removePeer(GROUP, [peer(4)], { ...peer(5), peerId: 0 }))), "13 14");
    equal(rolesOf(await run(cli.resetLearners(GROUP, [peer(4)], [peer(5)]))), "13 14 15l");
    equal(rolesOf(await run(cli.removeLearners(GROUP, [peer(4)], [peer(5), peer(9)]))), "13 14");
    equal(rolesOf(await run(cli.resetLearners(GROUP, [peer(4)], []))), "13 14");
  });

  it("waits for a target of the leadership that has not applied its membership yet, but not for one that is gone", async () => {
    const fourth = await cluster.addStore();
    await run(cli.addLearners(GROUP, THREE, [peer(4)]));
    await cluster.write("two");
    const applying = new Promise<void>((resolve) => cluster.time.plan(3_000, resolve));
    fourth.machine().beforeApply = () => applying;
    await cluster.write("three", cluster.others(fourth));
    await run(cli.learnerToFollower(GROUP, THREE, peer(4)));
    await run(cli.transferLeader(GROUP, THREE, peer(4)));
    equal(cluster.leader(), fourth);
    cluster.store(1).kill();
    const startMs = cluster.time.nowMs;
    equal((await failure(cli.transferLeader(GROUP, THREE, peer(1)))).code, "TRANSFER_FAILED");
    ok(cluster.time.nowMs - startMs < 3_000);
  });

  it("takes up a change at the next leader where the first one is replaced by it", async () => {
    const [fourth, fifth] = [await cluster.addStore(), await cluster.addStore()];
    const [leader, staying] = await cluster.leaderFirst();
    const peers = [peer(staying.storeId), peer(4), peer(5)];
    const changed = await run(cli.changePeers(GROUP, THREE, peers));
    ok(changed.every(({ storeId }) => storeId !== leader.storeId || changed.length === 3));
    const answer = await run(cli.getPeers(GROUP, peers));
    deepEqual(answer.map(({ storeId }) => storeId).sort(), [staying.storeId, 4, 5].sort());
    await cluster.write("two", [staying, fourth, fifth]);
  });

  it("repeats a call whose leader is killed, at the one that is elected next", async () => {
    await cluster.addStore();
    const leader = await cluster.elected();
    await run(cli.getLeader(GROUP, THREE));
    leader.kill();
    const members = await run(cli.addPeer(GROUP, THREE, peer(4, "learner")));
    equal(rolesOf(members), "11 12 13 14l");
  });

  it("says what every process answered when none leads in time", async () => {
    const leader = await cluster.elected();
    for (const store of cluster.others(leader)) store.kill();
    await cluster.time.until("it noticed", () => leader.node().leaderId === 0);
    const startMs = cluster.time.nowMs;
    const error = await failure(cli.addPeer(GROUP, THREE, peer(4), { timeoutMs: 3_000 }));
    equal(error.code, "LEADER_NOT_AVAILABLE");
    match(error.message, /group 7: no leader found within 3000 ms/);
    match(error.message, new RegExp(`${leader.name}: LEADER_NOT_AVAILABLE`));
    match(error.message, /UNAVAILABLE: store-\d: ECONNREFUSED/);
    const tookMs = cluster.time.nowMs - startMs;
    ok(tookMs >= 3_000 && tookMs < 3_500, `${tookMs} ms`);
  });

  it("passes the leader's refusals on, with their codes, and does not repeat them", async () => {
    const first = cli.addPeer(GROUP, THREE, peer(9), { catchUpTimeoutMs: 2_000 });
    await cluster.time.advance(500);
    equal((await failure(cli.removePeer(GROUP, THREE, peer(1)))).code, "CONF_CHANGE_BUSY");
    equal((await failure(first)).code, "OPERATION_REFUSED");
    equal((await failure(cli.learnerToFollower(GROUP, THREE, peer(9)))).code, "NOT_FOUND");
    equal((await failure(cli.changePeers(GROUP, THREE, [peer(1, "learner")]))).code, "OPERATION_REFUSED");
    equal((await failure(cli.getPeers(99, THREE, { timeoutMs: 500 }))).code, "LEADER_NOT_AVAILABLE");
    equal((await failure(cli.getPeers(GROUP, "nonsense"))).code, "INVALID_ARGUMENT");
    equal((await failure(cli.getPeers(GROUP, [{ peerId: 11, storeId: 1, role: "voter" }]))).code, "INVALID_ARGUMENT");
  });

  it("tells a catchUpMargin of 0 from none", async () => {
    const addPeer = mock.method((await cluster.elected()).node(), "addPeer");
    for (const options of [{ catchUpMargin: 0 }, {}]) await run(cli.addPeer(GROUP, THREE, peer(1), options));
    const margins = addPeer.mock.calls.map((call) => call.arguments[1]?.catchUpMargin);
    deepEqual(margins, [0, undefined]);
  });

  it("resets one peer by force, and refuses where another one is there", async () => {
    const [leader, left, lost] = await cluster.leaderFirst();
    equal((await failure(cli.resetPeer(GROUP, peer(left.storeId), [peer(left.storeId)]))).code, "OPERATION_REFUSED");
    leader.kill();
    lost.kill();
    await cluster.time.until("it noticed", () => left.node().leaderId === 0);
    const wrong = { ...peer(left.storeId), peerId: 99 };
    equal((await failure(cli.resetPeer(GROUP, wrong, [peer(left.storeId)]))).code, "NOT_FOUND");
    const nameless = { ...peer(left.storeId), peerId: 0 };
    equal(rolesOf(await run(cli.resetPeer(GROUP, nameless, [nameless]))), String(10 + left.storeId));
    equal((await run(cli.getLeader(GROUP, THREE))).storeId, left.storeId);
  });

  it("saves a snapshot at one peer", async () => {
    const follower = cluster.others(await cluster.elected())[0] as TestStore;
    const { index } = await run(cli.snapshot(GROUP, peer(follower.storeId)));
    ok(index > 0 && index <= follower.node().applied);
  });

  it("spreads the leaders of several groups", async () => {
    const groups = [21, 22, 23, 24, 25, 26];
    for (const groupId of groups) cluster.addGroup(groupId);
    for (const groupId of groups) {
      await cluster.elected(groupId);
      await run(cli.transferLeader(groupId, THREE, peer(1)));
    }
    const { leaders, failed } = await run(cli.rebalance(groups, THREE));
    equal(failed.size, 0);
    const counts = new Map<number, number>();
    for (const { storeId } of leaders.values()) counts.set(storeId, (counts.get(storeId) ?? 0) + 1);
    deepEqual([...counts.values()], [2, 2, 2]);
    for (const [groupId, { storeId }] of leaders) {
      equal((await run(cli.getLeader(groupId, THREE))).storeId, storeId, `group ${groupId}`);
    }
  });

  it("ends calls when it is closed", async () => {
    for (const store of cluster.stores) store.kill();
    const resting = cli.getLeader(GROUP, THREE);
    await cluster.time.advance(20);
    const asking = cli.getLeader(GROUP, THREE);
    cli.close();
    for (const call of [asking, resting]) equal((await failure(call)).code, "SHUTTING_DOWN");
    equal((await failure(cli.getLeader(GROUP, THREE))).code, "SHUTTING_DOWN");
  });

  it("keeps routes: leader and members are asked for, hints are taken, groups are forgotten", async () => {
    const table = createRouteTable(cli);
    await rejects(table.refreshLeader(GROUP), { code: "NOT_FOUND" });
    table.updateConfiguration(GROUP, THREE);
    equal(table.selectLeader(GROUP), undefined);
    const leader = await cluster.elected();
    const [a, b] = await run(Promise.all([table.refreshLeader(GROUP), table.refreshLeader(GROUP)]));
    equal(a, b);
    equal(table.selectLeader(GROUP)?.storeId, leader.storeId);
    await run(cli.addLearners(GROUP, THREE, [peer(9)]));
    equal(rolesOf(await run(table.refreshConfiguration(GROUP))), "11 12 13 19l");
    equal(rolesOf(table.configuration(GROUP) ?? []), "11 12 13 19l");
    table.updateLeader(GROUP, peer(2));
    equal(table.selectLeader(GROUP)?.storeId, 2);
    table.updateConfiguration(GROUP, [peer(1)]);
    equal(table.selectLeader(GROUP), undefined);
    table.updateConfiguration(3, "a:1,b:2");
    deepEqual(table.groups(), [3, 7]);
    equal(table.removeGroup(3), true);
    equal(table.removeGroup(3), false);
    equal(table.configuration(3), undefined);
  });

  it("is refused by the server where a request lacks what it needs", async () => {
    const leader = await cluster.elected();
    const channel = cluster.net.of("tool").connect(leader.name);
    const groupId = GROUP;
    const cases: readonly [keyof typeof CliMethods, object, RegExp][] = [
      ["GetLeader", {}, /names no group/],
      ["AddPeer", { groupId }, /names no peer/],
      ["AddPeer", { groupId, peer: { peerId: 14 } }, /needs a store id/],
      ["AddPeer", { groupId, peer: {} }, /neither id, store nor address/],
      ["RemovePeer", { groupId }, /names no peer/],
      ["ChangePeers", { groupId }, /names no peers/],
      ["ChangePeers", { groupId, peers: [{ peerId: 11 }] }, /needs a store id/],
      ["ResetPeers", { groupId }, /names no peers/],
      ["AddLearners", { groupId }, /names no peers/],
      ["RemoveLearners", { groupId, peers: [{}] }, /neither id, store nor address/],
      ["LearnerToFollower", { groupId }, /names no peer/],
      ["TransferLeader", { groupId }, /names no peer/],
    ];
    for (const [name, request, why] of cases) {
      const error = await failure(channel.unary(CliMethods[name], request, { timeoutMs: 1_000 }));
      equal(error.code, "INVALID_ARGUMENT", `${name}: ${error.message}`);
      match(error.message, why, name);
    }
  });
});
