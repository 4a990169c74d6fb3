import { strict as assert } from "node:assert";
import type { RheaError } from "@rhea/common";
import { keyspaceRange } from "@rhea/proto";
import { PRIORITY } from "../operations/index.js";
import {
  NOW,
  addSampleRegion,
  addSampleStore,
  sampleCluster,
  sampleContext,
  sampleDescriptor,
  sampleTable,
  sampleIdentity,
} from "../testing/samples.js";
import type { ScheduleContext } from "./context.js";
import { planRequest, type OperationRequest } from "./requests.js";

const request = (more: Partial<OperationRequest>): OperationRequest => ({
  kind: "add-peer",
  regionId: 7,
  storeId: 0,
  fromStoreId: 0,
  peerId: 0,
  splitKey: "",
  origin: "operator",
  reason: "test",
  ...more,
});

function setUp(voters = [1, 2, 3], learners: number[] = [], stores = 5) {
  const cluster = sampleCluster(stores, { repair: "operator" });
  addSampleRegion(cluster, sampleDescriptor(7, voters, learners, { startKey: "b", endKey: "y" }));
  const plan = (more: Partial<OperationRequest>) => planRequest(request(more), sampleContext(cluster));
  const kinds = (more: Partial<OperationRequest>) => {
    const outcome = plan(more);
    return outcome.kind === "done" ? "done" : outcome.proposal.steps.map(({ kind }) => kind).join(" ");
  };
  return { cluster, plan, kinds };
}

const code = (expected: string) => (error: unknown) => (error as { code?: string }).code === expected;

describe("planRequest", () => {
  it("finds an add, a removal, a transfer and a split done when they are", () => {
    const { kinds } = setUp();
    assert.equal(kinds({ kind: "add-peer", storeId: 3 }), "done");
    assert.equal(kinds({ kind: "remove-peer", storeId: 4 }), "done");
    assert.equal(kinds({ kind: "transfer-leader", storeId: 1 }), "done");
    assert.equal(kinds({ kind: "split", splitKey: "b" }), "done");
    assert.equal(kinds({ kind: "replace-peer", fromStoreId: 4 }), "done");
  });

  it("finds a split done while only its parent has been reported", () => {
    assert.equal(setUp().kinds({ kind: "split", splitKey: "y" }), "done");
  });

  it("removes a replaced voter after the promotion, or before it if its disk is lost", () => {
    const { cluster, kinds } = setUp();
    assert.equal(kinds({ kind: "replace-peer", fromStoreId: 3, storeId: 4 }), "addLearner promote removePeer");
    cluster.stores.setDesiredState(3, { diskLost: true, diskLostReason: "test" });
    assert.equal(kinds({ kind: "replace-peer", fromStoreId: 3, storeId: 5 }), "addLearner removePeer promote");
    assert.equal(kinds({ kind: "replace-peer", fromStoreId: 3 }), "addLearner removePeer promote");
  });

  it("only removes when an earlier replacement has added the new voter already", () => {
    const { cluster, kinds } = setUp([1, 2, 3, 5]);
    cluster.stores.setDesiredState(3, { diskLost: true, diskLostReason: "test" });
    assert.equal(kinds({ kind: "replace-peer", fromStoreId: 3, storeId: 5 }), "removePeer");
    assert.equal(kinds({ kind: "replace-peer", fromStoreId: 3, storeId: 4 }), "removePeer");
  });

  it("refuses a replacement by a voter that is there already: the region would have one less", () => {
    const { plan } = setUp();
    assert.throws(() => plan({ kind: "replace-peer", fromStoreId: 3, storeId: 2 }), /has voter 702 already/);
  });

  it("goes on with the learner of an earlier replacement", () => {
    const { cluster, plan } = setUp([1, 2, 3], [5]);
    cluster.stores.setDesiredState(3, { diskLost: true, diskLostReason: "test" });
    const outcome = plan({ kind: "replace-peer", fromStoreId: 3, storeId: 5 });
    assert.ok(outcome.kind === "propose");
    assert.deepEqual(outcome.proposal.steps[0], { kind: "addLearner", storeId: 5, peerId: 705 });
  });

  it("refuses with the arithmetic what would take the majority away", () => {
    const { cluster, plan } = setUp();
    cluster.stores.setConnected(2, false);
    assert.throws(() => plan({ kind: "remove-peer", storeId: 3 }), /1 of 2 voters are live, 2 needed/);
    cluster.stores.setConnected(3, false);
    assert.throws(() => plan({ kind: "replace-peer", fromStoreId: 3, storeId: 5 }), /1 of 3 voters are live, 2 needed/);
    assert.throws(() => setUp([1]).plan({ kind: "remove-peer", storeId: 1 }), /only voter/);
  });

  it("refuses unknown regions and stores, wrong targets and keys outside", () => {
    const { cluster, plan } = setUp([1, 2, 3], [4]);
    assert.throws(() => plan({ regionId: 99 }), code("NOT_FOUND"));
    assert.throws(() => plan({ storeId: 99 }), code("NOT_FOUND"));
    assert.throws(() => plan({ kind: "transfer-leader", storeId: 4 }), code("OPERATION_REFUSED"));
    assert.throws(() => plan({ kind: "replace-peer", fromStoreId: 3, storeId: 3 }), code("INVALID_ARGUMENT"));
    assert.throws(() => plan({ kind: "split", splitKey: "z" }), code("KEY_NOT_IN_REGION"));
    assert.throws(() => plan({ kind: "make-up" }), code("INVALID_ARGUMENT"));
    cluster.stores.setConnected(5, false);
    assert.throws(() => plan({ storeId: 5 }), /store 5 can take no peer: down or disconnected/);
  });
});

describe("the store for a repair", () => {
  const REPAIR = request({ kind: "replace-peer", fromStoreId: 3 });

  function targetOf(context: ScheduleContext, more: Partial<OperationRequest> = {}) {
    const outcome = planRequest({ ...REPAIR, ...more }, context);
    const step = outcome.kind === "propose" ? outcome.proposal.steps[0] : undefined;
    return step?.kind === "addLearner" ? step.storeId : undefined;
  }

  it("has the heap for a keyspace's index, even if the request names it", () => {
    const cluster = sampleCluster(0);
    const keyspaces = [{ regionId: 7, indexBytes: 500 }];
    for (const id of [1, 2, 3]) addSampleStore(cluster, id, { stats: { keyspaces } });
    addSampleStore(cluster, 4, { stats: { pressure: { indexLimitBytes: 100 } } });
    addSampleStore(cluster, 5, { stats: { pressure: { indexLimitBytes: 1000 } } });
    const { start, end } = keyspaceRange("large");
    addSampleRegion(cluster, sampleDescriptor(7, [1, 2, 3], [], { startKey: start, endKey: end }));
    assert.equal(targetOf(sampleContext(cluster)), 5);
    for (const kind of ["replace-peer", "add-peer", "add-learner"] as const)
      assert.throws(() => targetOf(sampleContext(cluster), { kind, storeId: 4 }), /short of heap/);
  });

  it("has disk space, and is not about to be stopped", () => {
    const { cluster } = setUp([1, 2, 3], [], 6);
    addSampleStore(cluster, 4, { stats: { available: 1e11 } });
    cluster.stores.setEvictLeaders(5, NOW + 1_000);
    assert.equal(targetOf(sampleContext(cluster)), 6);
  });

  it("is waited for while it receives other replicas, if the rest share a zone with a voter", () => {
    const { cluster } = setUp();
    ["a", "b", "c", "a"].forEach((zone, at) => addSampleStore(cluster, at + 1, { labels: { zone } }));
    addSampleStore(cluster, 5, { labels: { zone: "c" }, stats: { receivingSnapCount: 8 } });
    assert.throws(() => targetOf(sampleContext(cluster)), /store 5 .*8 snapshots in progress/);
    cluster.stores.setConnected(5, false);
    assert.equal(targetOf(sampleContext(cluster)), 4);
  });
});

describe("a refused replacement", () => {
  const CASES = {
    "a voter is missing": [true, (cluster) => cluster.stores.setConnected(2, false)],
    "the store receives snapshots": [
      true,
      (cluster) => addSampleStore(cluster, 4, { stats: { receivingSnapCount: 8 } }),
    ],
    "the store gets other peers": [true, () => undefined, 4],
    "the store has just registered": [
      true,
      (cluster) => {
        cluster.stores.setConnected(4, false);
        cluster.stores.putIdentity(sampleIdentity(5, { bootNonce: "b" }), NOW);
        cluster.stores.setConnected(5, true);
      },
    ],
    "the store is full": [false, (cluster) => addSampleStore(cluster, 4, { stats: { available: 1 } })],
    "the store is down": [false, (cluster) => cluster.stores.setConnected(4, false)],
  } satisfies Record<string, [boolean, (cluster: ReturnType<typeof sampleCluster>) => void, number?]>;
  for (const [cause, [isTransient, arrange, incoming = 0]] of Object.entries(CASES))
    it(`is ${isTransient ? "transient" : "lasting"} for the operator if ${cause}`, () => {
      const { cluster } = setUp([1, 2, 3], [], 4);
      cluster.stores.setConnected(3, false);
      arrange(cluster);
      const context = sampleContext(cluster);
      const influence = (storeId: number) => ({ ...context.influence(storeId), incoming });
      assert.throws(
        () => planRequest(request({ kind: "replace-peer", fromStoreId: 3 }), { ...context, influence }),
        (error: RheaError) => code("OPERATION_REFUSED")(error) && "retryAfterMs" in error.details === isTransient,
      );
    });
});

describe("a requested operation", () => {
  const CASES = [
    [{ kind: "split", splitKey: "m" }, "refused"],
    [{ kind: "transfer-leader", storeId: 2 }, "refused"],
    [{ kind: "add-peer", storeId: 5 }, "added"],
  ] as const;
  for (const [fields, besideRepair] of CASES)
    it(`${fields.kind} replaces balancing, and is ${besideRepair} during a repair`, () => {
      const { cluster, plan } = setUp([1, 2]);
      const [add, requested] = [plan({}), plan(fields)];
      assert.ok(add.kind === "propose" && requested.kind === "propose");
      const outcomes = [PRIORITY.balance, PRIORITY.urgent].map((priority) => {
        const table = sampleTable(cluster);
        table.add({ ...add.proposal, origin: "checker", priority }, NOW);
        return table.add(requested.proposal, NOW).kind;
      });
      assert.deepEqual(outcomes, ["added", besideRepair]);
    });
});
