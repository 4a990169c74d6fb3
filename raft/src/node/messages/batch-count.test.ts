import { deepEqual, equal, ok } from "node:assert/strict";
import { TestCluster, type TestStore } from "../testing/test-store.js";

describe("raft host: batches per operation", () => {
  let cluster: TestCluster;
  let leader: TestStore;
  let follower: TestStore;

  const announce = (): void => leader.node().announceCommit(leader.node().applied);
  const applied = (): boolean[] => cluster.stores.map((store) => store.hasApplied("lazy"));

  async function write(groupId = 7): Promise<void> {
    leader.node(groupId).apply({ data: Buffer.from("lazy"), lazyCommit: true });
    await cluster.time.until("applied", () => leader.hasApplied("lazy", groupId));
  }

  /** Counts the batches since the last call, including delayed ones. */
  async function batches(): Promise<number> {
    await cluster.time.advance(20);
    const count = [...cluster.net.counts.values()].reduce((sum, each) => sum + each, 0);
    cluster.net.counts.clear();
    return count;
  }

  beforeEach(async () => {
    cluster = new TestCluster();
    // No heartbeat falls within a test.
    await cluster.start(3, [7, 8], { tickMs: 10_000 });
    [leader, follower] = [cluster.store(1), cluster.store(2)];
    for (const groupId of [7, 8]) {
      leader.node(groupId).campaign();
      await cluster.write("first", cluster.stores, groupId);
    }
    await batches();
  });

  afterEach(() => cluster.assertNoFatal());

  it("a follower's read takes two, and announces the commit to that follower only", async () => {
    await write();
    equal(await batches(), 4);
    await cluster.time.finish(follower.node().readIndex(), 3);
    equal(await batches(), 2);
    deepEqual(applied(), [true, true, false]);
  });

  it("an announcement alone takes one per follower, within 4 ms", async () => {
    await write();
    announce();
    await cluster.time.advance(4 + 1);
    deepEqual(applied(), [true, true, true]);
    equal(await batches(), 4 + 2);
  });

  it("a watched follower gets its appends and announcements at once, until it is no longer watched", async () => {
    const lagsMs = async (): Promise<number[]> => {
      const lags: number[] = [];
      while (lags.length < 8) {
        const text = `at ${cluster.time.nowMs}`;
        leader.node().apply({ data: Buffer.from(text), lazyCommit: true });
        await cluster.time.until("committed", () => leader.hasApplied(text));
        const sinceMs = cluster.time.nowMs;
        announce();
        await cluster.time.until("applied", () => follower.hasApplied(text));
        lags.push(cluster.time.nowMs - sinceMs);
      }
      return [...new Set(lags.slice(1))];
    };
    follower.node().setWatched(true);
    deepEqual(await lagsMs(), [1]);
    follower.node().setWatched(false);
    deepEqual(await lagsMs(), [4 + 1]);
  });

  it("an announcement shares the next batch of another group", async () => {
    await write();
    announce();
    await cluster.time.advance(3);
    await write(8);
    deepEqual(applied(), [true, true, true]);
    equal(await batches(), 4 + 4);
  });

  it("a read does not wait for a delayed announcement", async () => {
    await write();
    announce();
    await cluster.time.finish(follower.node().readIndex(), 3);
    ok(follower.hasApplied("lazy"));
  });
});
