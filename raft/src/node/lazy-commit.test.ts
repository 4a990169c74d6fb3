import { deepEqual, equal, ok } from "node:assert/strict";
import { TestWorld, type TestStore } from "./testing/test-store.js";

/** Time for a few round trips, and far less than until the next tick. */
const SOON_MS = 20;
const TICK_MS = 75;

describe("raft host: what follows a commit", () => {
  let world: TestWorld;
  let leader: TestStore;
  let followers: [TestStore, TestStore];

  const propose = (text: string, lazyCommit = true): void =>
    leader.node().apply({ data: Buffer.from(text), lazyCommit });
  const whoApplied = (text: string): TestStore[] => [leader, ...followers].filter((store) => store.hasApplied(text));
  const untilQuiet = (): Promise<void> =>
    world.time.until("all rest", () => world.stores.every(({ host }) => host.stats().quietGroups === 1));

  /** An entry that is read from its file is a new object each time. */
  function isInMemory({ log }: TestStore, index: number): boolean {
    const read = () => log.group(7)?.entries(index, index + 1, 1e6)[0];
    return read() === read();
  }

  beforeEach(async () => {
    world = new TestWorld();
    await world.start(3);
    await world.write("first");
    const [first, second, third] = await world.leaderFirst();
    [leader, followers] = [first, [second, third]];
    await untilQuiet();
    await world.time.advance(TICK_MS + 5 - (world.time.nowMs % TICK_MS));
    await world.write("awake");
  });

  afterEach(() => world.assertNoFatal());

  it("followers apply a lazy entry later, but before the group rests", async () => {
    propose("lazy");
    await world.time.advance(SOON_MS);
    equal(whoApplied("lazy").length, 1);
    await world.time.until("all applied", () => whoApplied("lazy").length === 3, 2 * TICK_MS);
    await untilQuiet();
  });

  it("a follower's disk works on the next entry while it applies the one before", async () => {
    propose("lazy");
    await world.time.advance(SOON_MS);
    const [follower] = followers;
    const order: string[] = [];
    follower.disk.intercept = (call, path) => {
      if (path.endsWith(".wal")) order.push(call);
    };
    follower.machine().beforeApply = () => void order.push("apply");
    propose("next");
    await world.time.advance(SOON_MS);
    deepEqual(order, ["write", "datasync", "apply"]);
  });

  it("a follower that missed the word of a lazy commit does not rest without it", async () => {
    propose("lazy");
    await world.time.advance(SOON_MS);
    world.net.isolate(followers[0].name, world.names);
    await world.time.advance(4 * TICK_MS);
    world.net.heal();
    await untilQuiet();
    equal(whoApplied("lazy").length, 3);
  });

  it("a lazy entry outlives a leader that told nobody of its commit", async () => {
    propose("lazy");
    await world.time.advance(SOON_MS);
    leader.kill();
    await world.time.until("both applied", () => followers.every((store) => store.hasApplied("lazy")));
  });

  it("one urgent task among the lazy ones of a turn is told at once", async () => {
    for (const text of ["lazy", "urgent", "lazy"]) propose(text, text === "lazy");
    await world.time.advance(SOON_MS);
    equal(whoApplied("urgent").length, 3);
  });

  it("an announcement goes only to followers that have not heard of that commit", async () => {
    for (const text of ["earlier", "lazy"]) {
      propose(text);
      await world.time.until("applied", () => leader.hasApplied(text));
    }
    const { applied } = leader.node();
    for (const [index, count] of [
      [applied - 1, 1],
      [applied, 3],
    ] as const) {
      leader.node().announceCommit(index);
      await world.time.advance(SOON_MS / 2);
      equal(whoApplied("lazy").length, count);
    }
  });

  it("reads on followers show a lazy entry at once", async () => {
    propose("lazy");
    await world.time.until("applied", () => leader.hasApplied("lazy"));
    for (const follower of followers) {
      await world.time.finish(follower.node().readIndex(), SOON_MS);
      ok(follower.hasApplied("lazy"));
    }
  });

  it("entries leave memory once nobody lacks them, and can still be read", async () => {
    const [near, far] = followers;
    world.net.isolate(far.name, world.names);
    await world.write("missed", [leader, near]);
    const index = leader.machine().data.applied;
    await world.write("next", [leader, near]);
    deepEqual([isInMemory(leader, index), isInMemory(near, index)], [true, false]);
    world.net.heal();
    for (const text of ["healed", "last"]) await world.write(text);
    for (const store of world.stores) {
      equal(isInMemory(store, index), false, store.name);
      deepEqual(store.log.group(7)?.entries(index, index + 1, 1e6)[0]?.data, Buffer.from("missed"));
    }
  });
});
