import { strict as assert } from "node:assert";
import type { Cluster } from "../cluster/index.js";
import type { Proposal } from "../operations/index.js";
import {
  addSampleRegion,
  addSampleStore,
  NOW,
  sampleCluster,
  sampleContext,
  sampleDescriptor,
  sampleTable,
} from "../testing/samples.js";
import type { ScheduleContext } from "./context.js";
import { pinChanges } from "./pin-changes.js";
import { planRequest, type OperationRequest } from "./requests.js";
import { checkRegion } from "./schedule.js";

const ALL = { startKey: "", endKey: "" };

/** Region 7 in a cluster that wants one learner. */
function setUp(
  stores: number,
  voters: number[],
  learners: number[],
  report: Parameters<typeof addSampleRegion>[2] = {},
) {
  const cluster = sampleCluster(stores, { learners: 1 });
  addSampleRegion(cluster, sampleDescriptor(7, voters, learners), report);
  return cluster;
}

const words = (proposal: Proposal | undefined) =>
  proposal?.steps.map((step) => `${step.kind} ${"storeId" in step ? step.storeId : ""}`).join(", ");
const next = (cluster: Cluster, more: Partial<ScheduleContext> = {}) =>
  words(checkRegion(cluster.regions.get(7)!, { ...sampleContext(cluster), ...more }));
const lose = (cluster: Cluster, storeId: number) => cluster.stores.setDesiredState(storeId, { diskLost: true });
const drain = (cluster: Cluster, storeId: number) => cluster.stores.setDesiredState(storeId, { lifecycle: "draining" });
const inZones = (cluster: Cluster, zones: string) =>
  zones.split(" ").forEach((zone, i) => addSampleStore(cluster, i + 1, { labels: { zone } }));

describe("checkers with learners", () => {
  it("add a missing voter before a missing learner, and no learner while one is missing", () => {
    assert.equal(next(setUp(3, [1, 2], [])), "addLearner 3, promote 3");
    assert.equal(next(setUp(3, [1, 2], []), { isInBackoff: (_, kind) => kind === "make-up" }), undefined);
    assert.equal(next(setUp(4, [1, 2, 3], [])), "addLearner 4");
    assert.equal(next(setUp(5, [1, 2, 3], [4])), undefined);
  });

  it("do not let a voter wait for a read replica whose store is away", () => {
    const cluster = setUp(4, [1, 2], [3]);
    cluster.stores.setConnected(3, false);
    assert.equal(next(cluster), "addLearner 4, promote 4");
  });

  it("repair a lost voter with the learner that has caught up", () => {
    const cluster = setUp(6, [1, 2, 3], [4, 5], { caughtUpPeerIds: [701, 702, 705] });
    lose(cluster, 3);
    assert.equal(next(cluster), "addLearner 5, removePeer 3, promote 5");
  });

  it("promote a pinned learner only if the voter can go nowhere else, and give its place back", () => {
    const cluster = setUp(4, [1, 2, 3], [4]);
    cluster.pins.set(4, [ALL]);
    lose(cluster, 3);
    assert.equal(next(cluster), "addLearner 4, removePeer 3, promote 4");
    addSampleStore(cluster, 5, { stats: { isBusy: true } });
    assert.equal(next(cluster), undefined);
    addSampleStore(cluster, 5);
    assert.equal(next(cluster), "addLearner 5, removePeer 3, promote 5");
    addSampleRegion(cluster, { ...sampleDescriptor(7, [1, 2, 4]), confVer: 9 });
    assert.equal(next(cluster), "addLearner 5, promote 5, removePeer 4");
  });

  it("move a learner off a draining store, and drop it where there is no other", () => {
    for (const [stores, steps] of [
      [5, "addLearner 5, removePeer 4"],
      [4, "removePeer 4"],
    ] as const) {
      const cluster = setUp(stores, [1, 2, 3], [4]);
      drain(cluster, 4);
      assert.equal(next(cluster), steps);
    }
  });

  it("never make a voter of a broken learner", () => {
    const cluster = setUp(4, [1, 2, 3], [4]);
    addSampleStore(cluster, 4, { stats: { faults: [{ regionId: 7, peerId: 704, code: "CORRUPTION" }] } });
    assert.equal(next(cluster), "removePeer 4");
  });

  it("remove of too many learners one that is down, and never a pinned one", () => {
    const cluster = setUp(5, [1, 2, 3], [4, 5], { downPeerIds: [704] });
    assert.equal(next(cluster), "removePeer 4");
    cluster.pins.set(4, [ALL]);
    assert.equal(next(cluster), "removePeer 5");
  });

  it("take a learner's store for a voter that shares a zone, and a learner to a zone without a replica", () => {
    const cluster = setUp(4, [1, 2, 3], [4]);
    inZones(cluster, "a a b c");
    assert.equal(next(cluster), "addLearner 4, promote 4, removePeer 2");
    inZones(cluster, "a b c a");
    assert.equal(next(cluster), undefined);
    inZones(cluster, "a b c a d");
    assert.equal(next(cluster), "addLearner 5, removePeer 4");
  });

  it("do not put two voters in one zone for a drain if a free store avoids it", () => {
    const cluster = setUp(5, [1, 2, 3], [4]);
    inZones(cluster, "a b c a c");
    drain(cluster, 3);
    assert.equal(next(cluster), "addLearner 5, promote 5, removePeer 3");
  });

  it("give up a learner that never catches up, and keep the next one that does", () => {
    const cluster = setUp(4, [1, 2, 3], []);
    const table = sampleTable(cluster);
    let [nowMs, confVer] = [NOW, 5];
    const run = (learners: number[], caughtUpPeerIds: number[]) => {
      for (const storeId of [1, 2, 3, 4]) cluster.stores.recordHeartbeat(storeId, null, nowMs);
      const proposal = checkRegion(cluster.regions.get(7)!, sampleContext(cluster, table, nowMs));
      if (proposal !== undefined) table.add(proposal, nowMs);
      const [step] = table.of(7)?.steps ?? [];
      const { peers, ...rest } = sampleDescriptor(7, [1, 2, 3], learners);
      const peerId = step !== undefined && "peerId" in step ? step.peerId : 0;
      const members = peers.map((peer) => (peer.storeId === 4 ? { ...peer, peerId } : peer));
      const report = { reportedAtMs: nowMs, caughtUpPeerIds: caughtUpPeerIds.map(() => peerId) };
      addSampleRegion(cluster, { ...rest, peers: members, confVer: ++confVer }, report);
      table.advance(cluster.regions.get(7)!, nowMs);
      table.tick((nowMs += 600_001));
      nowMs += 20_000;
      return words(proposal);
    };
    assert.deepEqual(
      [run([4], []), run([4], []), run([], []), run([4], [4]), run([4], [4])],
      ["addLearner 4", "addLearner 4", "removePeer 4", "addLearner 4", undefined],
    );
  });
});

describe("requests about learners", () => {
  const plan = (cluster: Cluster, more: Partial<OperationRequest>) => {
    const blank = { regionId: 7, storeId: 0, fromStoreId: 0, peerId: 0, splitKey: "", reason: "" };
    return planRequest({ ...blank, kind: "add-learner", origin: "user", ...more }, sampleContext(cluster));
  };

  it("refuse a voter's store, and a learner as leader", () => {
    const cluster = setUp(5, [1, 2, 3], [4]);
    assert.throws(() => plan(cluster, {}), { code: "INVALID_ARGUMENT" });
    assert.throws(() => plan(cluster, { storeId: 2 }), /has voter 702/);
    assert.throws(() => plan(cluster, { kind: "transfer-leader", storeId: 4 }), /is a learner/);
  });

  it("count no learner toward a quorum", () => {
    const cluster = setUp(5, [1, 2, 3], [4, 5], { downPeerIds: [703] });
    assert.throws(() => plan(cluster, { kind: "remove-peer", storeId: 2 }), /1 of 2 voters are live/);
  });

  it("move a pinned learner with its pin", () => {
    const cluster = setUp(5, [1, 2, 3], [4]);
    cluster.pins.set(4, [ALL]);
    const outcome = plan(cluster, { kind: "replace-peer", fromStoreId: 4, storeId: 5 });
    assert.ok(outcome.kind === "propose");
    assert.equal(words(outcome.proposal), "addLearner 5, removePeer 4");
    assert.deepEqual(pinChanges(outcome.proposal, cluster), [
      { storeId: 4, ranges: [] },
      { storeId: 5, ranges: [ALL] },
    ]);
  });

  it("refuse more separate ranges on a store than its record holds", () => {
    const cluster = sampleCluster(4);
    addSampleRegion(cluster, sampleDescriptor(7, [1, 2, 3], [], { startKey: "x", endKey: "" }));
    cluster.pins.set(
      4,
      Array.from({ length: 100 }, (_, i) => ({ startKey: `${100 + i}`, endKey: `${100 + i}!` })),
    );
    assert.throws(() => plan(cluster, { storeId: 4 }), /101 separate key ranges, 100 allowed/);
  });
});
