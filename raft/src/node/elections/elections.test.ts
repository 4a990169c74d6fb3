import { deepEqual, equal, ok } from "node:assert/strict";
import { TestCluster, type TestStore } from "../testing/test-store.js";

const ROUNDS = 40;

/** Ms from a leader's silence to the next leader, with writes until the silence; ascending. */
async function replacementTimes(delay: (round: number) => number): Promise<number[]> {
  const times: number[] = [];
  for (let seed = 1; seed <= ROUNDS; seed++) {
    const cluster = new TestCluster(seed);
    await cluster.start(3);
    await cluster.write("before");
    await cluster.time.advance(delay(seed));
    const silent = await cluster.elected();
    silent.node().apply({ data: Buffer.from("on its way") });
    await cluster.time.advance(seed % 3); // some followers have it, some do not
    const sinceMs = cluster.time.nowMs;
    cluster.net.isolate(silent.name, cluster.names);
    await cluster.elected(7, silent);
    times.push(cluster.time.nowMs - sinceMs);
    for (const store of cluster.stores) await store.host.close();
  }
  return times.sort((a, b) => a - b);
}

describe("raft host: elections", () => {
  it("replace a leader that falls silent soon after an election timeout, also where candidates collide @slow", async () => {
    const times = await replacementTimes((round) => 200 + round * 37);
    const median = times[ROUNDS / 2] ?? Infinity;
    ok(median < 680, `median ${median} ms of ${times.join(", ")}`);
    ok((times.at(-1) ?? Infinity) < 900, `worst of ${times.join(", ")}`);
  });

  it("do not replace a leader that stalls for 300 ms, whenever that is", async () => {
    const cluster = new TestCluster();
    await cluster.start(3);
    await cluster.write("one");
    const leader = await cluster.elected();
    const { term } = leader.node();
    for (let round = 0; round < 40; round++) {
      cluster.net.sim.intercept = (_path, from, _to, bytes) => (from === leader.name ? undefined : bytes);
      await cluster.time.advance(300);
      cluster.net.sim.intercept = undefined;
      await cluster.time.advance(300 + round * 7);
    }
    equal(leader.node().term, term);
    ok(leader.node().isLeader);
  });

  it("come at once when all processes were restarted, and whoever comes last gets entries, no snapshots @slow", async () => {
    const groups = Array.from({ length: 12 }, (_, i) => 30 + i);
    const cluster = new TestCluster();
    await cluster.start(3, groups);
    for (const groupId of groups) await cluster.write("before", cluster.stores, groupId);
    for (const store of cluster.stores) store.kill();
    await cluster.time.advance(500);
    const [first, second, last] = cluster.stores as [TestStore, TestStore, TestStore];
    await first.open();
    await cluster.time.advance(1_900); // waits between its attempts to connect have grown
    await second.open();
    const sinceMs = cluster.time.nowMs;
    for (const groupId of groups) await cluster.elected(groupId);
    const tookMs = cluster.time.nowMs - sinceMs;
    ok(tookMs < 600, `it took ${tookMs} ms`);
    for (const groupId of groups) await cluster.write("after", [first, second], groupId);
    await cluster.time.advance(2_000);
    await last.open();
    const isThere = () => groups.every((groupId) => last.hasApplied("after", groupId));
    await cluster.time.until("the last one has all", isThere);
    const snapshots = groups.flatMap((id) => last.machine(id).eventsOf("snapshot"));
    deepEqual(snapshots, []);
  });

  it("come about where only one of the voters that are left reaches a majority, whatever its place among them", async () => {
    const cluster = new TestCluster();
    await cluster.start(5);
    await cluster.write("one");
    const [dead, low, middle, high, alsoDead] = await cluster.leaderFirst();
    cluster.net.cut(low.name, high.name);
    await cluster.write("two", [low, middle, high]);
    alsoDead.kill();
    dead.kill();
    equal(await cluster.elected(), middle);
  });

  it("repeat a lost PreVote soon, however long the election timeout is", async () => {
    const cluster = new TestCluster();
    await cluster.start(3, [7], { electionTicks: 400 });
    const [first] = cluster.stores as [TestStore];
    cluster.net.sim.intercept = () => undefined;
    first.node().campaign();
    await cluster.time.advance(100);
    cluster.net.sim.intercept = undefined;
    await cluster.time.advance(4_000);
    ok(first.node().isLeader);
  });
});
