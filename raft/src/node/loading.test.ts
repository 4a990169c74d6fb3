import { deepEqual, equal, rejects } from "node:assert/strict";
import { TestWorld, type TestStore } from "./testing/test-store.js";

describe("a peer whose state machine is loading", () => {
  let world: TestWorld;
  let leader: TestStore, loading: TestStore, fit: TestStore;

  beforeEach(async () => {
    world = new TestWorld();
    await world.start(3, [31]);
    leader = await world.elected(31);
    [loading, fit] = world.others(leader) as [TestStore, TestStore];
    await world.time.advance(5_000);
    loading.node(31).setLoading(true);
    await world.time.advance(10);
  });

  afterEach(async () => {
    for (const { fatal, host } of world.stores) {
      deepEqual(fatal, []);
      await host.close();
    }
  });

  it("is known to a resting leader, and handed no leadership until it is done", async () => {
    const [node, { peerId }] = [leader.node(31), loading.node(31)];
    const seen = () => [node.isAllQuiet, node.status().progress.find(({ isLoading }) => isLoading)?.peerId];
    deepEqual(seen(), [false, peerId]);
    await rejects(node.transferLeadershipTo(peerId), /still loading/);
    loading.node(31).setLoading(false);
    await world.time.advance(5_000);
    deepEqual(seen(), [true, undefined]);
    await world.time.finish(node.transferLeadershipTo(peerId));
  });

  it("is passed over by a leader that stops", async () => {
    const { term } = fit.node(31);
    await world.time.finish(leader.host.transferAllLeaders(1_000));
    deepEqual([fit.node(31).isLeader, fit.node(31).term], [true, term + 1]);
  });

  it("leads while all are loading, and hands over to the first that is done", async () => {
    for (const store of [fit, leader]) {
      store.node(31).setLoading(true);
      await world.time.advance(2_000);
    }
    equal(leader.node(31).isLeader, true);
    loading.node(31).setLoading(false);
    await world.time.advance(500);
    equal(loading.node(31).isLeader, true);
  });
});
