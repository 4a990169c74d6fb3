import { equal, ok, rejects } from "node:assert/strict";
import { TestCluster, type TestStore } from "../testing/test-store.js";

const GROUPS = [21, 22, 23, 24, 25, 26, 27, 28];
const TRANSFER_MS = 3_000;

/** Hands a store's leaderships away; `done` says whether and when that ended. */
function leave(store: TestStore): { doneMs: number } {
  const outcome = { doneMs: Infinity };
  void store.host.transferAllLeaders(TRANSFER_MS).then(() => {
    outcome.doneMs = store.cluster.time.nowMs;
  });
  return outcome;
}

function leaderStarts(cluster: TestCluster): number {
  const starts = cluster.stores.flatMap((store) =>
    GROUPS.map((groupId) => store.machine(groupId).eventsOf("leads").length),
  );
  return starts.reduce((sum, count) => sum + count, 0);
}

describe("processes that stop", () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = new TestCluster();
    await cluster.start(3, GROUPS);
    for (const groupId of GROUPS) await cluster.elected(groupId);
    await cluster.time.advance(2_000);
  });

  afterEach(async () => {
    for (const { fatal, host } of cluster.stores.filter((store) => store.isOpen)) {
      equal(fatal[0], undefined);
      await host.close();
    }
  });

  it("do not pass leaderships back and forth when all stop at once, and do not wait for each other", async () => {
    const before = leaderStarts(cluster);
    const startedMs = cluster.time.nowMs;
    const outcomes = cluster.stores.map(leave);
    await cluster.time.until("all are done", () => outcomes.every(({ doneMs }) => doneMs < Infinity));
    const tookMs = Math.max(...outcomes.map(({ doneMs }) => doneMs)) - startedMs;
    ok(tookMs < 500, `it took ${tookMs} ms`);
    const moves = leaderStarts(cluster) - before;
    ok(moves <= GROUPS.length, `${moves} times a leader took over`);
  });

  it("leave to the one that stays, which takes all", async () => {
    const [first, second, third] = cluster.stores as [TestStore, TestStore, TestStore];
    const outcomes = [leave(first), leave(second)];
    await cluster.time.until("both are done", () => outcomes.every(({ doneMs }) => doneMs < Infinity));
    equal(third.host.stats().leaders, GROUPS.length);
  });

  it("take no leadership that is handed to them, nor stand for election", async () => {
    const [first, second, third] = cluster.stores as [TestStore, TestStore, TestStore];
    leave(first);
    await cluster.time.advance(1_000);
    const leader = await cluster.elected(21);
    await rejects(leader.node(21).transferLeadershipTo(11), /TRANSFER_FAILED|is shutting down/);
    for (const store of [second, third]) cluster.net.cut(first.name, store.name);
    await cluster.time.advance(5_000);
    equal(first.host.stats().leaders, 0);
    equal(first.node(21).status().state, "follower");
  });

  it("are given leaderships again once they are back", async () => {
    const [first] = cluster.stores as [TestStore];
    leave(first);
    await cluster.time.advance(1_000);
    first.kill();
    await cluster.time.advance(1_000);
    await first.open();
    await cluster.time.advance(2_000);
    const leader = await cluster.elected(21);
    await Promise.all([leader.node(21).transferLeadershipTo(first.node(21).peerId), cluster.time.advance(1_000)]);
    ok(first.node(21).isLeader);
  });

  it("do not stand in the way of others that are to be elected @slow", async () => {
    const [first, second, third] = cluster.stores as [TestStore, TestStore, TestStore];
    const more = Array.from({ length: 56 }, (_, i) => 100 + i);
    for (const groupId of more) cluster.addGroup(groupId);
    for (const groupId of more) await cluster.elected(groupId);
    const outcome = leave(first);
    await cluster.time.until("it has left", () => outcome.doneMs < Infinity);
    // A quiesced group would know at once how long its leader has been silent.
    for (const groupId of [...GROUPS, ...more]) await cluster.write("awake", cluster.stores, groupId);
    cluster.net.isolate(third.name, cluster.names);
    await cluster.time.advance(6_000);
    equal(second.host.stats().leaders, GROUPS.length + more.length);
  });
});
