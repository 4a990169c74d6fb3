import { deepEqual, equal, ok } from "node:assert/strict";
import { TestWorld, type TestStore } from "../testing/test-store.js";

describe("raft host: batches per operation", () => {
  let world: TestWorld;
  let leader: TestStore;
  let follower: TestStore;

  const announce = (): void => leader.node().announceCommit(leader.node().applied);
  const applied = (): boolean[] => world.stores.map((store) => store.hasApplied("lazy"));

  async function write(groupId = 7): Promise<void> {
    leader.node(groupId).apply({ data: Buffer.from("lazy"), lazyCommit: true });
    await world.time.until("applied", () => leader.hasApplied("lazy", groupId));
  }

  /** Counts the batches since the last call, including delayed ones. */
  async function batches(): Promise<number> {
    await world.time.advance(20);
    const count = [...world.net.counts.values()].reduce((sum, each) => sum + each, 0);
    world.net.counts.clear();
    return count;
  }

  beforeEach(async () => {
    world = new TestWorld();
    // No heartbeat falls within a test.
    await world.start(3, [7, 8], { tickMs: 10_000 });
    [leader, follower] = [world.store(1), world.store(2)];
    for (const groupId of [7, 8]) {
      leader.node(groupId).campaign();
      await world.write("first", world.stores, groupId);
    }
    await batches();
  });

  afterEach(() => world.assertNoFatal());

  it("a follower's read takes two, and announces the commit to that follower only", async () => {
    await write();
    equal(await batches(), 4);
    await world.time.finish(follower.node().readIndex(), 3);
    equal(await batches(), 2);
    deepEqual(applied(), [true, true, false]);
  });

  it("an announcement alone takes one per follower, within 4 ms", async () => {
    await write();
    announce();
    await world.time.advance(4 + 1);
    deepEqual(applied(), [true, true, true]);
    equal(await batches(), 4 + 2);
  });

  it("an announcement shares the next batch of another group", async () => {
    await write();
    announce();
    await world.time.advance(3);
    await write(8);
    deepEqual(applied(), [true, true, true]);
    equal(await batches(), 4 + 4);
  });

  it("a read does not wait for a delayed announcement", async () => {
    await write();
    announce();
    await world.time.finish(follower.node().readIndex(), 3);
    ok(follower.hasApplied("lazy"));
  });
});
