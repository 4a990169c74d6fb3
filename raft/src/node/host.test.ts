import { deepEqual, equal, ok, throws } from "node:assert/strict";
import type { RheaError } from "@rhea/common";
import { TestWorld, voter, type TestStore } from "./testing/test-store.js";

describe("raft host: proposals, failures and restarts", () => {
  let world: TestWorld;

  beforeEach(async () => {
    world = new TestWorld();
    await world.start(3);
  });

  afterEach(() => world.assertNoFatal());

  /** Cuts the leader off after one write, has it propose "lost", and returns it. */
  async function proposeCutOff(): Promise<TestStore> {
    await world.write("one");
    const old = await world.elected();
    world.net.isolate(old.name, world.names);
    old.propose("lost");
    return old;
  }

  it("elects a leader and applies what it proposes everywhere, with the context at the proposer only", async () => {
    await world.write("one");
    const leader = world.leader() as TestStore;
    for (const store of world.stores) {
      deepEqual(store.texts(), ["one"]);
      deepEqual(store.machine().contexts, store === leader ? ["one"] : []);
    }
    ok(leader.machine().eventsOf("leads").length > 0);
  });

  it("puts all proposals of a turn into one append and applies them in one batch", async () => {
    const leader = await world.elected();
    await world.write("warm");
    const batches: number[] = [];
    leader.machine().beforeApply = (entries) => {
      batches.push(entries.length);
      return undefined;
    };
    const appends = leader.log.stats().appends;
    for (let i = 0; i < 50; i++) leader.node().apply({ data: Buffer.from(`t${i}`) });
    await world.time.until("all applied", () => leader.texts().includes("t49"));
    deepEqual(batches, [50]);
    equal(leader.log.stats().appends - appends, 1);
  });

  it("refuses proposals on followers, naming the leader", async () => {
    await world.write("one");
    const [leader, follower] = await world.leaderFirst();
    throws(
      () => follower.node().apply({ data: Buffer.from("x") }),
      (error: RheaError) => error.code === "NOT_LEADER" && error.details.leader?.storeId === leader.storeId,
    );
  });

  it("refuses a proposal that expects another term", async () => {
    const leader = await world.elected();
    const expectedTerm = leader.node().term - 1;
    throws(() => leader.node().apply({ data: Buffer.from("x"), expectedTerm }), { code: "PROPOSAL_DROPPED" });
  });

  it("refuses proposals beyond the limit at once", async () => {
    const leader = await world.elected();
    for (let i = 0; i < 16_384; i++) leader.node().apply({ data: Buffer.from("x") });
    throws(() => leader.node().apply({ data: Buffer.from("x") }), { code: "SERVER_BUSY" });
    await world.time.until("room again", () => leader.texts().length === 16_384);
    leader.node().apply({ data: Buffer.from("y") });
  });

  it("goes on after every store was killed and restarted", async () => {
    await world.write("one");
    for (const store of world.stores) store.kill();
    for (const store of world.stores) await store.open();
    await world.write("two");
    for (const store of world.stores) deepEqual(store.texts(), ["one", "two"]);
  });

  it("elects another leader when the leader's process is killed, sooner than an election timeout", async () => {
    await world.write("one");
    const leader = world.leader() as TestStore;
    const before = world.time.nowMs;
    leader.kill();
    const next = await world.elected(7, leader);
    ok(world.time.nowMs - before < 800, `took ${world.time.nowMs - before} ms`);
    await world.write("two");
    await leader.open();
    await world.time.until("the restarted store caught up", () => leader.texts().includes("two"));
    equal(world.leader(), next);
  });

  it("keeps a leader that was cut off from telling its proposals applied, and overwrites them", async () => {
    const old = await proposeCutOff();
    await world.time.until("a new leader", () => world.others(old).some((store) => store.node().isLeader));
    await world.write("two", world.others(old));
    world.net.heal();
    await world.time.until("the old leader caught up", () => old.texts().includes("two"));
    for (const store of world.stores) deepEqual(store.texts(), ["one", "two"]);
    deepEqual(old.machine().contexts, ["one"]);
    equal(old.machine().dropped.length, 1);
    equal(old.machine().dropped[0]?.context, "lost");
  });

  it("reports a proposal as overwritten for certain when another leader's entry took its index", async () => {
    const old = await proposeCutOff();
    await world.time.until("a new leader", () => world.others(old).some((store) => store.node().isLeader));
    world.net.heal();
    await world.time.until("dropped", () => old.machine().dropped.length > 0);
    deepEqual(old.machine().dropped, [{ context: "lost", code: "STALE_COMMAND", maybeApplied: false }]);
  });

  it("reports a proposal as perhaps applied when its leader stays cut off", async () => {
    const old = await proposeCutOff();
    await world.time.until("given up", () => old.machine().dropped.length > 0);
    deepEqual(old.machine().dropped, [{ context: "lost", code: "NOT_LEADER", maybeApplied: true }]);
    ok(old.machine().happened.includes("stops leading"));
  });

  it("gives no committed proposal up, however long its former leader takes to apply it", async () => {
    await world.write("one");
    const old = world.leader() as TestStore;
    const release = old.machine().holdApplying();
    for (const text of ["two", "three"]) {
      old.node().apply({ data: Buffer.from(text), context: text });
      await world.time.advance(100);
    }
    await world.time.finish(old.node().transferLeadershipTo("any"));
    await world.time.advance(10_000);
    release();
    await world.time.until("applied", () => old.texts().includes("three"));
    deepEqual([old.machine().dropped, old.machine().contexts.at(-1)], [[], "three"]);
  });

  it("holds back a group whose state machine waits, and no other", async () => {
    const [first] = world.stores as [TestStore];
    world.addGroup(8, [voter(1, 21), voter(2, 22), voter(3, 23)]);
    await world.write("warm", world.stores, 8);
    await world.write("one");
    const release = first.machine().holdApplying();
    await world.write("two", world.others(first));
    await world.write("free", world.stores, 8);
    deepEqual(first.texts(), ["one"]);
    release();
    await world.time.until("applied after the wait", () => first.texts().includes("two"));
  });

  it("puts a group whose state machine throws into error, with the index, and lets the others go on", async () => {
    await world.write("one");
    const old = world.leader() as TestStore;
    old.machine().beforeApply = () => {
      throw new Error("disk on fire");
    };
    old.propose("two");
    await world.time.until("error", () => old.node().status().state === "error");
    ok(/entries \d+ to \d+ failed: disk on fire/.test(old.node().status().error?.message ?? ""));
    ok(old.machine().happened.some((what) => what.startsWith("error ")));
    equal(old.node().isLeader, false);
    await world.time.until("a new leader", () => world.others(old).some((store) => store.node().isLeader));
    await world.write("three", world.others(old));
  });

  it("tells of a group in error that it leads no more, and that what is in its log may still be applied", async () => {
    await world.write("one");
    const old = world.leader() as TestStore;
    let fail: (error: Error) => void = () => undefined;
    old.machine().beforeApply = () =>
      new Promise((_resolve, reject) => {
        fail = reject;
      });
    old.propose("two");
    await world.time.advance(50);
    old.propose("three");
    await world.time.advance(50);
    old.propose("four");
    fail(new Error("disk on fire"));
    await world.time.until("error", () => old.node().status().state === "error");
    const fates = old.machine().dropped.map(({ context, maybeApplied }) => [context, maybeApplied]);
    deepEqual(fates, [
      ["four", false],
      ["three", true],
    ]);
    const happened = old.machine().happened.slice(-2);
    equal(happened[0], "stops leading");
    await world.time.until("the others applied it", () =>
      world.others(old).every((store) => store.texts().includes("three")),
    );
  });

  it("moves leadership where it is told to", async () => {
    await world.write("one");
    const [leader, target] = await world.leaderFirst();
    await world.succeed(leader.node().transferLeadershipTo(10 + target.storeId));
    equal(world.leader(), target);
    await world.write("two");
  });

  it("fails a transfer to a voter that does not answer, and leads on", async () => {
    await world.write("one");
    const [leader, target] = await world.leaderFirst();
    target.kill();
    const failure = await world.errorOf(leader.node().transferLeadershipTo(10 + target.storeId));
    equal(failure?.code, "TRANSFER_FAILED");
    await world.write("two");
  });

  it("hands all leaderships over before a store stops", async () => {
    const groups = [21, 22, 23, 24];
    for (const groupId of groups) world.addGroup(groupId);
    const first = world.store(1);
    for (const groupId of groups) await world.write("x", world.stores, groupId);
    await world.moveLeaders(groups, first);
    await world.succeed(first.host.transferAllLeaders(5_000));
    equal(first.host.stats().leaders, 0);
  });

  it("refuses to start a group whose state machine is ahead of its log, for good", async () => {
    await world.write("one");
    const store = world.store(3);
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
    await world.write("one");
    const [, gone] = await world.leaderFirst();
    await gone.host.destroyGroup(7, { confVer: 2, version: 1 });
    await world.time.advance(2_000);
    equal(gone.host.group(7), undefined);
    deepEqual(gone.unknown, []);
    throws(() => gone.addGroup(7, 10 + gone.storeId, []), { code: "OPERATION_REFUSED" });
  });

  it("starts a group after an index, with that index's term", async () => {
    const peers = world.stores.map(({ storeId }) => voter(storeId, 30 + storeId));
    const confState = { voters: [31, 32, 33], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
    const applied: number[] = [];
    for (const store of world.stores) {
      const stateMachine = {
        onApply: (entries: readonly { index: number; data: Uint8Array }[]) => {
          if (store.storeId === 1) for (const { index, data } of entries) if (data.length > 0) applied.push(index);
        },
      };
      const peerId = 30 + store.storeId;
      const options = { groupId: 9, peerId, stateMachine, applied: 5, appliedTerm: 5, confState, peers };
      store.host.createGroup({ ...options, campaignAtOnce: store.storeId === 1 }, { index: 5, term: 5 });
    }
    await world.time.until("a leader", () => world.store(1).node(9).isLeader);
    ok(world.store(1).node(9).term > 5);
    world.store(1).propose("x", 9);
    await world.time.until("applied", () => applied.length > 0);
    deepEqual(applied, [7]);
  });
});
