import { deepEqual, equal, rejects } from "node:assert/strict";
import { TestCluster, type TestStore } from "./testing/test-store.js";

describe("a peer whose state machine is loading", () => {
  let cluster: TestCluster;
  let leader: TestStore, loading: TestStore, fit: TestStore;

  beforeEach(async () => {
    cluster = new TestCluster();
    await cluster.start(3, [31]);
    leader = await cluster.elected(31);
    [loading, fit] = cluster.others(leader) as [TestStore, TestStore];
    await cluster.time.advance(5_000);
    loading.node(31).setLoading(true);
    await cluster.time.advance(10);
  });

  afterEach(async () => {
    for (const { fatal, host } of cluster.stores) {
      deepEqual(fatal, []);
      await host.close();
    }
  });

  it("is known to a quiesced leader, and handed no leadership until it is done", async () => {
    const [node, { peerId }] = [leader.node(31), loading.node(31)];
    const seen = () => [node.isAllQuiet, node.status().progress.find(({ isLoading }) => isLoading)?.peerId];
    deepEqual(seen(), [false, peerId]);
    await rejects(node.transferLeadershipTo(peerId), /still loading/);
    loading.node(31).setLoading(false);
    await cluster.time.advance(5_000);
    deepEqual(seen(), [true, undefined]);
    await cluster.time.finish(node.transferLeadershipTo(peerId));
  });

  it("is passed over by a leader that stops", async () => {
    const { term } = fit.node(31);
    await cluster.time.finish(leader.host.transferAllLeaders(1_000));
    deepEqual([fit.node(31).isLeader, fit.node(31).term], [true, term + 1]);
  });

  it("leads while all are loading, and transfers leadership to the first that is done", async () => {
    for (const store of [fit, leader]) {
      store.node(31).setLoading(true);
      await cluster.time.advance(2_000);
    }
    equal(leader.node(31).isLeader, true);
    loading.node(31).setLoading(false);
    await cluster.time.advance(500);
    equal(loading.node(31).isLeader, true);
  });
});
