import { equal, ok, rejects } from "node:assert/strict";
import { TestWorld, type TestStore } from "../testing/test-store.js";

const GROUPS = [21, 22, 23, 24, 25, 26, 27, 28];
const TRANSFER_MS = 3_000;

/** Hands a store's leaderships away; `done` says whether and when that ended. */
function leave(store: TestStore): { doneMs: number } {
  const outcome = { doneMs: Infinity };
  void store.host.transferAllLeaders(TRANSFER_MS).then(() => {
    outcome.doneMs = store.world.time.nowMs;
  });
  return outcome;
}

function leaderStarts(world: TestWorld): number {
  const starts = world.stores.flatMap((store) =>
    GROUPS.map((groupId) => store.machine(groupId).eventsOf("leads").length),
  );
  return starts.reduce((sum, count) => sum + count, 0);
}

describe("processes that stop", () => {
  let world: TestWorld;

  beforeEach(async () => {
    world = new TestWorld();
    await world.start(3, GROUPS);
    for (const groupId of GROUPS) await world.elected(groupId);
    await world.time.advance(2_000);
  });

  afterEach(async () => {
    for (const { fatal, host } of world.stores.filter((store) => store.isOpen)) {
      equal(fatal[0], undefined);
      await host.close();
    }
  });

  it("do not pass leaderships back and forth when all stop at once, and do not wait for each other", async () => {
    const before = leaderStarts(world);
    const startedMs = world.time.nowMs;
    const outcomes = world.stores.map(leave);
    await world.time.until("all are done", () => outcomes.every(({ doneMs }) => doneMs < Infinity));
    const tookMs = Math.max(...outcomes.map(({ doneMs }) => doneMs)) - startedMs;
    ok(tookMs < 500, `it took ${tookMs} ms`);
    const moves = leaderStarts(world) - before;
    ok(moves <= GROUPS.length, `${moves} times a leader took over`);
  });

  it("leave to the one that stays, which takes all", async () => {
    const [first, second, third] = world.stores as [TestStore, TestStore, TestStore];
    const outcomes = [leave(first), leave(second)];
    await world.time.until("both are done", () => outcomes.every(({ doneMs }) => doneMs < Infinity));
    equal(third.host.stats().leaders, GROUPS.length);
  });

  it("take no leadership that is handed to them, nor stand for election", async () => {
    const [first, second, third] = world.stores as [TestStore, TestStore, TestStore];
    leave(first);
    await world.time.advance(1_000);
    const leader = await world.elected(21);
    await rejects(leader.node(21).transferLeadershipTo(11), /TRANSFER_FAILED|is shutting down/);
    for (const store of [second, third]) world.net.cut(first.name, store.name);
    await world.time.advance(5_000);
    equal(first.host.stats().leaders, 0);
    equal(first.node(21).status().state, "follower");
  });

  it("are given leaderships again once they are back", async () => {
    const [first] = world.stores as [TestStore];
    leave(first);
    await world.time.advance(1_000);
    first.kill();
    await world.time.advance(1_000);
    await first.open();
    await world.time.advance(2_000);
    const leader = await world.elected(21);
    await Promise.all([leader.node(21).transferLeadershipTo(first.node(21).peerId), world.time.advance(1_000)]);
    ok(first.node(21).isLeader);
  });

  it("do not stand in the way of others that are to be elected", async () => {
    const [first, second, third] = world.stores as [TestStore, TestStore, TestStore];
    const more = Array.from({ length: 56 }, (_, i) => 100 + i);
    for (const groupId of more) world.addGroup(groupId);
    for (const groupId of more) await world.elected(groupId);
    const outcome = leave(first);
    await world.time.until("it has left", () => outcome.doneMs < Infinity);
    // A group that rests would know at once how long its leader has been silent.
    for (const groupId of [...GROUPS, ...more]) await world.write("awake", world.stores, groupId);
    world.net.isolate(third.name, world.names);
    await world.time.advance(6_000);
    equal(second.host.stats().leaders, GROUPS.length + more.length);
  });
});
