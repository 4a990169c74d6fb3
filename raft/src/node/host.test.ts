import { deepEqual, equal, ok, throws } from "node:assert/strict";
import type { RheaError } from "@rhea/common";
import { TestCluster, voter, type TestStore } from "./testing/test-store.js";

describe("raft host: proposals, failures and restarts", () => {
  let cluster: TestCluster;

  beforeEach(async () => {
    cluster = new TestCluster();
    await cluster.start(3);
  });

  afterEach(() => cluster.assertNoFatal());

  /** Cuts the leader off after one write, has it propose "lost", and returns it. */
  async function proposeCutOff(): Promise<TestStore> {
    await cluster.write("one");
    const old = await cluster.elected();
    cluster.net.isolate(old.name, cluster.names);
    old.propose("lost");
    return old;
  }

  it("elects a leader and applies what it proposes everywhere, with the context at the proposer only", async () => {
    await cluster.write("one");
    const leader = cluster.leader() as TestStore;
    for (const store of cluster.stores) {
      deepEqual(store.texts(), ["one"]);
      deepEqual(store.machine().contexts, store === leader ? ["one"] : []);
    }
    ok(leader.machine().eventsOf("leads").length > 0);
  });

  it("puts all proposals of a Ready cycle into one append and applies them in one batch", async () => {
    const leader = await cluster.elected();
    await cluster.write("warm");
    const batches: number[] = [];
    leader.machine().beforeApply = (entries) => {
      batches.push(entries.length);
      return undefined;
    };
    const appends = leader.log.stats().appends;
    for (let i = 0; i < 50; i++) leader.node().apply({ data: Buffer.from(`t${i}`) });
    await cluster.time.until("all applied", () => leader.texts().includes("t49"));
    deepEqual(batches, [50]);
    equal(leader.log.stats().appends - appends, 1);
  });

  it("refuses proposals on followers, naming the leader", async () => {
    await cluster.write("one");
    const [leader, follower] = await cluster.leaderFirst();
    throws(
      () => follower.node().apply({ data: Buffer.from("x") }),
      (error: RheaError) => error.code === "NOT_LEADER" && error.details.leader?.storeId === leader.storeId,
    );
  });

  it("refuses a proposal that expects another term", async () => {
    const leader = await cluster.elected();
    const expectedTerm = leader.node().term - 1;
    throws(() => leader.node().apply({ data: Buffer.from("x"), expectedTerm }), { code: "PROPOSAL_DROPPED" });
  });

  it("refuses proposals beyond the limit at once @slow", async () => {
    const leader = await cluster.elected();
    for (let i = 0; i < 16_384; i++) leader.node().apply({ data: Buffer.from("x") });
    throws(() => leader.node().apply({ data: Buffer.from("x") }), { code: "SERVER_BUSY" });
    await cluster.time.until("room again", () => leader.texts().length === 16_384);
    leader.node().apply({ data: Buffer.from("y") });
  });

  it("goes on after every store was killed and restarted", async () => {
    await cluster.write("one");
    for (const store of cluster.stores) store.kill();
    for (const store of cluster.stores) await store.open();
    await cluster.write("two");
    for (const store of cluster.stores) deepEqual(store.texts(), ["one", "two"]);
  });

  it("elects another leader when the leader's process is killed, sooner than an election timeout", async () => {
    await cluster.write("one");
    const leader = cluster.leader() as TestStore;
    const before = cluster.time.nowMs;
    leader.kill();
    const next = await cluster.elected(7, leader);
    ok(cluster.time.nowMs - before < 800, `took ${cluster.time.nowMs - before} ms`);
    await cluster.write("two");
    await leader.open();
    await cluster.time.until("the restarted store caught up", () => leader.texts().includes("two"));
    equal(cluster.leader(), next);
  });

  it("keeps a leader that was cut off from telling its proposals applied, and overwrites them", async () => {
    const old = await proposeCutOff();
    await cluster.time.until("a new leader", () => cluster.others(old).some((store) => store.node().isLeader));
    await cluster.write("two", cluster.others(old));
    cluster.net.heal();
    await cluster.time.until("the old leader caught up", () => old.texts().includes("two"));
    for (const store of cluster.stores) deepEqual(store.texts(), ["one", "two"]);
    deepEqual(old.machine().contexts, ["one"]);
    equal(old.machine().dropped.length, 1);
    equal(old.machine().dropped[0]?.context, "lost");
  });

  it("reports a proposal as overwritten for certain when another leader's entry took its index", async () => {
    const old = await proposeCutOff();
    await cluster.time.until("a new leader", () => cluster.others(old).some((store) => store.node().isLeader));
    cluster.net.heal();
    await cluster.time.until("dropped", () => old.machine().dropped.length > 0);
    deepEqual(old.machine().dropped, [{ context: "lost", code: "STALE_COMMAND", maybeApplied: false }]);
  });

  it("reports a proposal as perhaps applied when its leader stays cut off", async () => {
    const old = await proposeCutOff();
    await cluster.time.until("given up", () => old.machine().dropped.length > 0);
    deepEqual(old.machine().dropped, [{ context: "lost", code: "NOT_LEADER", maybeApplied: true }]);
    ok(old.machine().happened.includes("stops leading"));
  });

  it("gives no committed proposal up, however long its former leader takes to apply it", async () => {
    await cluster.write("one");
    const old = cluster.leader() as TestStore;
    const release = old.machine().holdApplying();
    for (const text of ["two", "three"]) {
      old.node().apply({ data: Buffer.from(text), context: text });
      await cluster.time.advance(100);
    }
    await cluster.time.finish(old.node().transferLeadershipTo("any"));
    await cluster.time.advance(10_000);
    release();
    await cluster.time.until("applied", () => old.texts().includes("three"));
    deepEqual([old.machine().dropped, old.machine().contexts.at(-1)], [[], "three"]);
  });

  it("holds back a group whose state machine waits, and no other", async () => {
    const [first] = cluster.stores as [TestStore];
    cluster.addGroup(8, [voter(1, 21), voter(2, 22), voter(3, 23)]);
    await cluster.write("warm", cluster.stores, 8);
    await cluster.write("one");
    const release = first.machine().holdApplying();
    await cluster.write("two", cluster.others(first));
    await cluster.write("free", cluster.stores, 8);
    deepEqual(first.texts(), ["one"]);
    release();
    await cluster.time.until("applied after the wait", () => first.texts().includes("two"));
  });

  it("puts a group whose state machine throws into error, with the index, and lets the others go on", async () => {
    await cluster.write("one");
    const old = cluster.leader() as TestStore;
    old.machine().beforeApply = () => {
      throw new Error("disk on fire");
    };
    old.propose("two");
    await cluster.time.until("error", () => old.node().status().state === "error");
    ok(/entries \d+ to \d+ failed: disk on fire/.test(old.node().status().error?.message ?? ""));
    ok(old.machine().happened.some((what) => what.startsWith("error ")));
    equal(old.node().isLeader, false);
    await cluster.time.until("a new leader", () => cluster.others(old).some((store) => store.node().isLeader));
    await cluster.write("three", cluster.others(old));
  });

  it("tells of a group in error that it leads no more, and that what is in its log may still be applied", async () => {
    await cluster.write("one");
    const old = cluster.leader() as TestStore;
    let fail: (error: Error) => void = () => undefined;
    old.machine().beforeApply = () =>
      new Promise((_resolve, reject) => {
        fail = reject;
      });
    old.propose("two");
    await cluster.time.advance(50);
    old.propose("three");
    await cluster.time.advance(50);
    old.propose("four");
    fail(new Error("disk on fire"));
    await cluster.time.until("error", () => old.node().status().state === "error");
    const fates = old.machine().dropped.map(({ context, maybeApplied }) => [context, maybeApplied]);
    deepEqual(fates, [
      ["four", false],
      ["three", true],
    ]);
    const happened = old.machine().happened.slice(-2);
    equal(happened[0], "stops leading");
    await cluster.time.until("the others applied it", () =>
      cluster.others(old).every((store) => store.texts().includes("three")),
    );
  });

  it("moves leadership where it is told to", async () => {
    await cluster.write("one");
    const [leader, target] = await cluster.leaderFirst();
    await cluster.succeed(leader.node().transferLeadershipTo(10 + target.storeId));
    equal(cluster.leader(), target);
    await cluster.write("two");
  });

  it("fails a transfer to a voter that does not answer, and leads on", async () => {
    await cluster.write("one");
    const [leader, target] = await cluster.leaderFirst();
    target.kill();
    const failure = await cluster.errorOf(leader.node().transferLeadershipTo(10 + target.storeId));
    equal(failure?.code, "TRANSFER_FAILED");
    await cluster.write("two");
  });

  it("hands all leaderships over before a store stops", async () => {
    const groups = [21, 22, 23, 24];
    for (const groupId of groups) cluster.addGroup(groupId);
    const first = cluster.store(1);
    for (const groupId of groups) await cluster.write("x", cluster.stores, groupId);
    await cluster.moveLeaders(groups, first);
    await cluster.succeed(first.host.transferAllLeaders(5_000));
    equal(first.host.stats().leaders, 0);
  });

  it("refuses to start a group whose state machine is ahead of its log, permanently", async () => {
    await cluster.write("one");
    const store = cluster.store(3);
    const data = store.data.get(7);
    ok(data);
    store.kill();
    data.applied = 99;
    store.data = new Map();
    await store.open();
    const options = { ...data, stateMachine: { onApply: () => undefined } };
    throws(() => store.host.createGroup(options), { code: "CORRUPTION" });
    throws(() => store.host.createGroup({ ...options, applied: 1 }), { code: "CORRUPTION" });
  });

  it("refuses a peer id that was destroyed, and takes no messages for it", async () => {
    await cluster.write("one");
    const [, gone] = await cluster.leaderFirst();
    await gone.host.destroyGroup(7, { confVer: 2, version: 1 });
    await cluster.time.advance(2_000);
    equal(gone.host.group(7), undefined);
    deepEqual(gone.unknown, []);
    throws(() => gone.addGroup(7, 10 + gone.storeId, []), { code: "OPERATION_REFUSED" });
  });

  it("starts a group after an index, with that index's term", async () => {
    const peers = cluster.stores.map(({ storeId }) => voter(storeId, 30 + storeId));
    const confState = { voters: [31, 32, 33], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
    const applied: number[] = [];
    for (const store of cluster.stores) {
      const stateMachine = {
        onApply: (entries: readonly { index: number; data: Uint8Array }[]) => {
          if (store.storeId === 1) for (const { index, data } of entries) if (data.length > 0) applied.push(index);
        },
      };
      const peerId = 30 + store.storeId;
      const options = { groupId: 9, peerId, stateMachine, applied: 5, appliedTerm: 5, confState, peers };
      store.host.createGroup({ ...options, campaignAtOnce: store.storeId === 1 }, { index: 5, term: 5 });
    }
    await cluster.time.until("a leader", () => cluster.store(1).node(9).isLeader);
    ok(cluster.store(1).node(9).term > 5);
    cluster.store(1).propose("x", 9);
    await cluster.time.until("applied", () => applied.length > 0);
    deepEqual(applied, [7]);
  });
});
