import { strict as assert } from "node:assert";
import { StepKind, StepResult } from "@rhea/proto";
import { overWire } from "../testing/requests.js";
import {
  addSampleRegion,
  addSampleStore,
  NOW,
  sampleCluster,
  sampleDescriptor,
  sampleTable,
} from "../testing/samples.js";
import { PRIORITY, type Proposal } from "./operation.js";
import type { Step } from "./step.js";

const proposal = (steps: readonly Step[], more: Partial<Proposal> = {}): Proposal => ({
  regionId: 7,
  kind: "balance-region",
  origin: "scheduler",
  priority: PRIORITY.balance,
  reason: "test",
  steps,
  ...more,
});
const transferTo2: Step = { kind: "transferLeader", storeId: 2, peerId: 702 };
const move: readonly Step[] = [
  { kind: "addLearner", storeId: 4, peerId: 0 },
  { kind: "promote", storeId: 4, peerId: 0 },
  { kind: "removePeer", storeId: 3, peerId: 703 },
];

function setUp(voters = [1, 2, 3]) {
  const cluster = sampleCluster(4);
  addSampleRegion(cluster, sampleDescriptor(7, voters));
  return { cluster, table: sampleTable(cluster), region: () => cluster.regions.get(7)! };
}

describe("OperationTable", () => {
  it("runs one operation per region; only a more urgent one replaces it", () => {
    const { table } = setUp();
    assert.equal(table.add(proposal([transferTo2]), NOW).kind, "added");
    assert.equal(table.add(proposal([transferTo2]), NOW).kind, "refused");
    const urgent = table.add(
      proposal([transferTo2], { kind: "drain-leader", origin: "checker", priority: PRIORITY.normal }),
      NOW,
    );
    assert.equal(urgent.kind, "added");
    assert.equal(table.runningCount, 1);
    assert.equal(table.finished()[0]?.state, "replaced");
    assert.equal(table.countOf("balance-region"), 0);
  });

  it("walks through a move by the region's reports alone", () => {
    const { cluster, table, region } = setUp();
    table.add(proposal(move), NOW);
    const first = table.command(region(), NOW)!;
    assert.equal(first.kind, StepKind.ADD_LEARNER);
    const peerId = first.peer!.peerId!;
    assert.equal(table.influence(4).incoming, 1);

    const withLearner = { ...sampleDescriptor(7, [1, 2, 3]), confVer: 6 };
    const learner = { peerId, storeId: 4, role: 1 } as const;
    addSampleRegion(
      cluster,
      { ...withLearner, peers: [...withLearner.peers, learner] },
      { caughtUpPeerIds: [], pendingPeerIds: [peerId] },
    );
    table.advance(region(), NOW);
    assert.equal(table.command(region(), NOW), undefined, "nothing is sent while the learner catches up");

    addSampleRegion(cluster, { ...withLearner, peers: [...withLearner.peers, learner] }, { caughtUpPeerIds: [peerId] });
    table.advance(region(), NOW);
    const promote = table.command(region(), NOW)!;
    assert.deepEqual([promote.kind, promote.stepIndex, promote.epoch?.confVer], [StepKind.PROMOTE, 1, 6]);

    addSampleRegion(cluster, { ...withLearner, confVer: 7, peers: [...withLearner.peers, { ...learner, role: 0 }] });
    table.advance(region(), NOW);
    assert.equal(table.command(region(), NOW)?.kind, StepKind.REMOVE_PEER);

    const done = {
      ...withLearner,
      confVer: 8,
      peers: [...withLearner.peers.slice(0, 2), { ...learner, role: 0 as const }],
    };
    addSampleRegion(cluster, done);
    table.advance(region(), NOW);
    assert.equal(table.finished()[0]?.state, "succeeded");
  });

  it("cancels an operation whose region's members were changed by somebody else", () => {
    const { cluster, table, region } = setUp();
    table.add(proposal(move), NOW);
    addSampleRegion(cluster, { ...sampleDescriptor(7, [1, 2]), confVer: 6 });
    table.advance(region(), NOW);
    assert.equal(table.finished()[0]?.state, "cancelled");
    assert.match(table.finished()[0]!.message, /membership changed elsewhere/);
  });

  it("goes on with a move when the region is split meanwhile", () => {
    const { cluster, table, region } = setUp();
    table.add(proposal(move), NOW);
    addSampleRegion(cluster, { ...sampleDescriptor(7, [1, 2, 3]), version: 4, endKey: "m" });
    table.advance(region(), NOW);
    assert.deepEqual(table.command(region(), NOW)?.epoch, { confVer: 5, version: 4 });
  });

  it("transfers the leadership first when the peer to remove leads", () => {
    const { table, region } = setUp([1, 2, 3]);
    table.add(proposal([{ kind: "removePeer", storeId: 1, peerId: 701 }]), NOW);
    assert.equal(table.command(region(), NOW)?.kind, StepKind.TRANSFER_LEADER);
  });

  it("holds a removal back while the live voters would not be a majority", () => {
    const { cluster, table, region } = setUp();
    cluster.stores.setConnected(2, false);
    table.add(proposal([{ kind: "removePeer", storeId: 3, peerId: 703 }]), NOW);
    assert.equal(table.command(region(), NOW), undefined);
    assert.match(table.of(7)!.message, /1 of 2 voters are live, 2 needed/);
    cluster.stores.setConnected(2, true);
    assert.equal(table.command(region(), NOW)?.kind, StepKind.REMOVE_PEER);
  });

  it("never transfers to a learner, a pending peer, or a store that leaders leave", () => {
    const { cluster, table, region } = setUp();
    table.add(proposal([transferTo2]), NOW);
    addSampleRegion(cluster, sampleDescriptor(7, [1, 2, 3]), { pendingPeerIds: [702] });
    assert.equal(table.command(region(), NOW), undefined);
    addSampleRegion(cluster, sampleDescriptor(7, [1, 2, 3]));
    cluster.stores.setEvictLeaders(2, NOW + 1000);
    assert.equal(table.command(region(), NOW), undefined);
    assert.equal(table.command(region(), NOW + 1001)?.kind, StepKind.TRANSFER_LEADER);
  });

  it("times out, and holds the same kind back on that region for longer each time", () => {
    const { cluster, table } = setUp();
    table.add(proposal([transferTo2]), NOW);
    table.tick(NOW + 15_001);
    assert.equal(table.finished()[0]?.state, "timed-out");
    assert.ok(table.isInBackoff(7, "balance-region", NOW + 15_001 + 4_999));
    assert.ok(!table.isInBackoff(7, "balance-region", NOW + 15_001 + 5_000));
    addSampleRegion(cluster, sampleDescriptor(7, [1, 2, 3]), { reportedAtMs: NOW + 40_000 });
    table.add(proposal([transferTo2]), NOW + 30_000);
    table.tick(NOW + 50_000);
    assert.ok(table.isInBackoff(7, "balance-region", NOW + 50_000 + 9_999));
  });

  it("waits for a new peer as long as it makes progress, and not for one that only begins again", () => {
    /**
     * The minute in which the step times out; `at` gives the peer's bytes of a snapshot and its index, of the leader's
     * 10,000.
     */
    const endOf = (at: (minute: number) => readonly [snapshotBytes: number, match: number]): number => {
      const { cluster, table } = setUp();
      addSampleRegion(cluster, sampleDescriptor(7, [1, 2, 3], [4]), { pendingPeerIds: [704] });
      table.add(proposal([{ kind: "addLearner", storeId: 4, peerId: 704 }]), NOW);
      for (let minute = 1; minute < 30; minute++) {
        const [snapshotBytes, match] = at(minute);
        const progress = [
          { peerId: 701, match: 10_000, caughtUp: true, snapshotBytes: 0 },
          { peerId: 704, match, caughtUp: false, snapshotBytes },
        ];
        table.recordProgress(7, progress, NOW + minute * 60_000);
        table.tick(NOW + minute * 60_000);
        if (table.finished()[0]?.state === "timed-out") return minute;
      }
      return Infinity;
    };
    const minutes = [
      endOf(() => [0, 0]),
      endOf((minute) => [Math.min(minute, 12), 0]),
      endOf((minute) => [minute % 6, 0]),
      endOf((minute) => [Math.min(minute, 5), minute > 5 ? Math.min(minute, 17) : 0]),
    ];
    assert.deepEqual(minutes, [11, 23, 16, 28]);
  });

  it("expires when no leader ever reports, and gives up a new peer on a store that is lost", () => {
    const { cluster, table } = setUp();
    table.add(proposal(move), NOW + 1);
    table.tick(NOW + 30_002);
    assert.equal(table.finished()[0]?.state, "expired");
    table.add(proposal(move, { kind: "make-up", origin: "checker" }), NOW);
    cluster.stores.setDesiredState(4, { diskLost: true, diskLostReason: "test" });
    table.tick(NOW + 1);
    assert.match(table.finished()[0]!.message, /store 4 of the new peer is down/);
  });

  it("gives up handing the lead to a store that is lost, so that the region can be repaired", () => {
    const { cluster, table } = setUp();
    table.add(proposal([{ kind: "transferLeader", storeId: 2, peerId: 702 }]), NOW);
    table.tick(NOW + 1);
    assert.deepEqual(table.finished().length, 0);
    cluster.stores.setDesiredState(2, { diskLost: true, diskLostReason: "test" });
    table.tick(NOW + 2);
    assert.match(table.finished()[0]!.message, /store 2 of the next leader is down/);
  });

  it("fails long before its time when the new peer is broken, or silent on a store that answers", () => {
    const { cluster, table } = setUp();
    addSampleRegion(cluster, sampleDescriptor(7, [1, 2, 3], [4]), { downPeerIds: [704] });
    const promote = { kind: "promote", storeId: 4, peerId: 704 } as const;
    const begin = () => table.add(proposal([{ ...promote, kind: "addLearner" }, promote]), NOW).kind;
    begin();
    cluster.stores.setConnected(4, false);
    table.tick(NOW);
    cluster.stores.setConnected(4, true);
    table.tick(NOW + 1);
    cluster.stores.recordHeartbeat(4, null, NOW + 30_000);
    table.tick(NOW + 30_000);
    assert.equal(table.runningCount, 1);
    assert.equal(table.addFailures(7, 4, NOW), 0);
    table.tick(NOW + 30_001);
    assert.match(table.finished()[0]!.message, /peer 704 on store 4 is not responding/);
    const fault = { regionId: 7, peerId: 704, code: "CORRUPTION", message: "bad" };
    addSampleStore(cluster, 4, { stats: { faults: [fault] } });
    assert.equal(begin(), "added");
    table.tick(NOW + 1);
    assert.match(table.finished()[0]!.message, /peer 704 on store 4 is broken \(CORRUPTION: bad\)/);
    assert.deepEqual(
      [table.addFailures(7, 4, NOW), table.addFailures(7, 3, NOW), table.addFailures(7, 4, NOW + 3_600_001)],
      [2, 0, 0],
    );
  });

  it("fails at a refusal that repeating cannot change, and goes on after others", () => {
    const { table, cluster } = setUp();
    const added = table.add(proposal([{ kind: "split", splitKey: "", childRegionId: 0, childPeerIds: [] }]), NOW);
    assert.ok(added.kind === "added");
    const { operationId } = added.operation;
    const result = (code: string) =>
      overWire(StepResult, { operationId, regionId: 7, error: { code, message: "no key", regionId: 7 } });
    table.command(cluster.regions.get(7)!, NOW);
    table.delayRetry(result("CONF_CHANGE_BUSY"), NOW + 1);
    table.onStepResult(result("CONF_CHANGE_BUSY"), NOW + 1);
    assert.equal(table.runningCount, 1);
    assert.equal(table.command(cluster.regions.get(7)!, NOW + 2), undefined, "not repeated at once");
    assert.deepEqual(table.due(NOW + 301), [7]);
    assert.equal(table.command(cluster.regions.get(7)!, NOW + 301)?.kind, StepKind.SPLIT);
    assert.deepEqual(table.due(NOW + 302), []);
    assert.deepEqual(table.due(NOW + 2301), [7]);
    table.onStepResult(result("OPERATION_REFUSED"), NOW);
    assert.equal(table.finished()[0]?.state, "failed");
  });

  it("goes on with a split when the members change meanwhile, with a peer of the child for each of them", () => {
    const { cluster, table, region } = setUp([1, 2]);
    table.add(proposal([{ kind: "split", splitKey: "k", childRegionId: 0, childPeerIds: [] }]), NOW);
    const before = table.command(region(), NOW)!;
    addSampleRegion(cluster, { ...sampleDescriptor(7, [1, 2], [3]), confVer: 6 });
    table.advance(region(), NOW);
    const after = table.command(region(), NOW)!;
    assert.deepEqual([before.childPeerIds?.length, after.childPeerIds?.length], [2, 3]);
    assert.deepEqual([after.epoch?.confVer, after.childRegionId], [6, before.childRegionId]);
  });

  it("gives a split one child id and one child peer id per peer, all new", () => {
    const { cluster, table, region } = setUp();
    addSampleStore(cluster, 5);
    table.add(proposal([{ kind: "split", splitKey: "k", childRegionId: 0, childPeerIds: [] }]), NOW);
    const step = table.command(region(), NOW)!;
    assert.equal(step.childPeerIds?.length, 3);
    assert.equal(new Set([step.operationId, step.childRegionId, ...step.childPeerIds]).size, 5);
  });
});
