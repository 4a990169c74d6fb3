import { deepEqual, equal, ok } from "node:assert/strict";
import { TestCluster, type TestStore } from "./testing/test-store.js";

/** Time for a few round trips, and far less than until the next tick. */
const SOON_MS = 20;
const TICK_MS = 75;

describe("raft host: what follows a commit", () => {
  let cluster: TestCluster;
  let leader: TestStore;
  let followers: [TestStore, TestStore];

  const propose = (text: string, lazyCommit = true): void =>
    leader.node().apply({ data: Buffer.from(text), lazyCommit });
  const whoApplied = (text: string): TestStore[] => [leader, ...followers].filter((store) => store.hasApplied(text));
  const untilQuiet = (): Promise<void> =>
    cluster.time.until("all rest", () => cluster.stores.every(({ host }) => host.stats().quietGroups === 1));

  /** An entry that is read from its file is a new object each time. */
  function isInMemory({ log }: TestStore, index: number): boolean {
    const read = () => log.group(7)?.entries(index, index + 1, 1e6)[0];
    return read() === read();
  }

  beforeEach(async () => {
    cluster = new TestCluster();
    await cluster.start(3);
    await cluster.write("first");
    const [first, second, third] = await cluster.leaderFirst();
    [leader, followers] = [first, [second, third]];
    await untilQuiet();
    await cluster.time.advance(TICK_MS + 5 - (cluster.time.nowMs % TICK_MS));
    await cluster.write("awake");
  });

  afterEach(() => cluster.assertNoFatal());

  it("followers apply a lazy entry later, but before the group quiesces", async () => {
    propose("lazy");
    await cluster.time.advance(SOON_MS);
    equal(whoApplied("lazy").length, 1);
    await cluster.time.until("all applied", () => whoApplied("lazy").length === 3, 2 * TICK_MS);
    await untilQuiet();
  });

  it("a follower's disk works on the next entry while it applies the one before", async () => {
    propose("lazy");
    await cluster.time.advance(SOON_MS);
    const [follower] = followers;
    const order: string[] = [];
    follower.disk.intercept = (call, path) => {
      if (path.endsWith(".wal")) order.push(call);
    };
    follower.machine().beforeApply = () => void order.push("apply");
    propose("next");
    await cluster.time.advance(SOON_MS);
    deepEqual(order, ["write", "datasync", "apply"]);
  });

  it("a follower that missed the announcement of a lazy commit does not quiesce without it", async () => {
    propose("lazy");
    await cluster.time.advance(SOON_MS);
    cluster.net.isolate(followers[0].name, cluster.names);
    await cluster.time.advance(4 * TICK_MS);
    cluster.net.heal();
    await untilQuiet();
    equal(whoApplied("lazy").length, 3);
  });

  it("a lazy entry outlives a leader that told nobody of its commit", async () => {
    propose("lazy");
    await cluster.time.advance(SOON_MS);
    leader.kill();
    await cluster.time.until("both applied", () => followers.every((store) => store.hasApplied("lazy")));
  });

  it("one urgent task among the lazy ones of a Ready cycle is told at once", async () => {
    for (const text of ["lazy", "urgent", "lazy"]) propose(text, text === "lazy");
    await cluster.time.advance(SOON_MS);
    equal(whoApplied("urgent").length, 3);
  });

  it("an announcement goes only to followers that have not heard of that commit", async () => {
    for (const text of ["earlier", "lazy"]) {
      propose(text);
      await cluster.time.until("applied", () => leader.hasApplied(text));
    }
    const { applied } = leader.node();
    for (const [index, count] of [
      [applied - 1, 1],
      [applied, 3],
    ] as const) {
      leader.node().announceCommit(index);
      await cluster.time.advance(SOON_MS / 2);
      equal(whoApplied("lazy").length, count);
    }
  });

  it("reads on followers show a lazy entry at once", async () => {
    propose("lazy");
    await cluster.time.until("applied", () => leader.hasApplied("lazy"));
    for (const follower of followers) {
      await cluster.time.finish(follower.node().readIndex(), SOON_MS);
      ok(follower.hasApplied("lazy"));
    }
  });

  it("entries leave memory once nobody lacks them, and can still be read", async () => {
    const [near, far] = followers;
    cluster.net.isolate(far.name, cluster.names);
    await cluster.write("missed", [leader, near]);
    const index = leader.machine().data.applied;
    await cluster.write("next", [leader, near]);
    deepEqual([isInMemory(leader, index), isInMemory(near, index)], [true, false]);
    cluster.net.heal();
    for (const text of ["healed", "last"]) await cluster.write(text);
    for (const store of cluster.stores) {
      equal(isInMemory(store, index), false, store.name);
      deepEqual(store.log.group(7)?.entries(index, index + 1, 1e6)[0]?.data, Buffer.from("missed"));
    }
  });
});
