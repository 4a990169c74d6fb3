import { strict as assert } from "node:assert";
import { AddOperationRequest, HotRange, OperationStep, type HotRangeInit } from "@rhea/proto";
import type { Cluster, ClusterSettings } from "../cluster/index.js";
import { childrenOf, type Proposal } from "../operations/index.js";
import { stepFromProto } from "../operations/step.js";
import { overWire } from "../testing/requests.js";
import {
  addSampleRegion,
  addSampleStore,
  NOW,
  sampleCluster,
  sampleContext,
  sampleDescriptor,
  sampleTable,
} from "../testing/samples.js";
import { planLoadSplit } from "./load-split.js";
import { planRequest } from "./requests.js";
import { checkRegion } from "./schedule.js";

const keysOf = (proposal: Proposal | undefined) => proposal?.steps.flatMap(childrenOf).map(({ splitKey }) => splitKey);
const RANGE = { startKey: "b", endKey: "y" };

/** Region 7 on the first three stores; each store serves so many keys a second. */
function setUp(served: readonly number[], settings: Partial<ClusterSettings> = {}): Cluster {
  const cluster = sampleCluster(0, settings);
  served.forEach((keysRead, i) => addSampleStore(cluster, i + 1, { stats: { keysRead, intervalEnd: 1_000 } }));
  addSampleRegion(cluster, sampleDescriptor(7, [1, 2, 3], [], RANGE));
  return cluster;
}

describe("a split by load", () => {
  const plan = (cluster: Cluster, more: HotRangeInit = {}, storeId = 2) => {
    const hot = {
      regionId: 7,
      version: 3,
      splitKey: Buffer.from("k"),
      keysPerSecond: 20_000,
      percentBelow: 48,
      ...more,
    };
    return planLoadSplit(overWire(HotRange, hot), storeId, sampleContext(cluster));
  };
  const refusal = (outcome: Proposal | string) => (typeof outcome === "string" ? outcome : "none");

  it("follows the report of a follower, and gives the numbers", () => {
    const proposal = plan(setUp([300, 20_000, 500]));
    assert.ok(typeof proposal !== "string");
    assert.deepEqual(keysOf(proposal), ["k"]);
    assert.match(proposal.reason, /20000 keys\/s on store 2 for 30 s, 10000 allowed, .* serves 300: .* 48 %/);
  });

  it("waits for a store that could take a part", () => {
    assert.match(refusal(plan(setUp([19_000, 20_000, 21_000]))), /no store serves much less/);
    const four = setUp([19_000, 20_000, 21_000, 0]);
    assert.equal(refusal(plan(four)), "none");
    four.stores.setConnected(4, false);
    assert.match(refusal(plan(four)), /no store serves much less/);
  });

  it("ends where one of the region's stores has many small regions; large ones do not count", () => {
    const cluster = setUp([0, 20_000, 0], { loadSplitMaxRegions: 2 });
    const other = sampleDescriptor(8, [3], [], { startKey: "y", endKey: "" });
    addSampleRegion(cluster, other, { approximateSize: 30 << 20 });
    assert.equal(refusal(plan(cluster)), "none");
    addSampleRegion(cluster, other, { approximateSize: 20 << 20 });
    assert.match(refusal(plan(cluster)), /store 3 has the 2 small regions/);
  });

  it("is not made when switched off, nor on a report that is out of date", () => {
    assert.match(refusal(plan(setUp([0, 0, 0], { loadSplitKeysPerSecond: 0 }))), /not hot/);
    const cluster = setUp([0, 0, 0, 0]);
    for (const more of [
      { version: 2 },
      { regionId: 9 },
      { splitKey: Buffer.from("b") },
      { splitKey: Buffer.from("y") },
    ])
      assert.match(refusal(plan(cluster, more)), /changed/);
    assert.match(refusal(plan(cluster, {}, 4)), /changed/);
  });
});

describe("a split with several children", () => {
  const ask = (cluster: Cluster, splitKey: string, ...furtherSplitKeys: string[]) => {
    const request = { ...overWire(AddOperationRequest, { regionId: 7 }), splitKey, furtherSplitKeys };
    const outcome = planRequest({ ...request, kind: "split", origin: "user" }, sampleContext(cluster));
    return outcome.kind === "done" ? undefined : outcome.proposal;
  };

  it("is what a region far above its limit gets", () => {
    const cluster = setUp([0, 0, 0]);
    const children = (approximateSize: number, approximateKeys: number) => {
      addSampleRegion(cluster, sampleDescriptor(7, [1, 2, 3], [], RANGE), { approximateSize, approximateKeys });
      return keysOf(checkRegion(cluster.regions.get(7)!, sampleContext(cluster)))?.length;
    };
    assert.deepEqual([children(97 << 20, 9), children(0, 9_600_000), children(2 ** 40, 99)], [1, 13, 16]);
  });

  it("takes keys in any order, and leaves out those at which a region starts", () => {
    const cluster = setUp([0, 0, 0]);
    assert.deepEqual(keysOf(ask(cluster, "t", "c", "b", "t")), ["c", "t"]);
    assert.throws(() => ask(cluster, "c", "z"), {
      code: "KEY_NOT_IN_REGION",
      message: /choose a key in it, or name no region/,
    });
  });

  it("has new ids for every child and peer, and is the same for PD's next leader", () => {
    const cluster = setUp([0, 0, 0]);
    const table = sampleTable(cluster);
    table.add(ask(cluster, "c", "k", "t")!, NOW);
    const sent = overWire(OperationStep, table.command(cluster.regions.get(7)!, NOW)!);
    const children = childrenOf(stepFromProto(sent)!);
    assert.deepEqual(
      children.map(({ splitKey }) => splitKey),
      ["c", "k", "t"],
    );
    const ids = children.flatMap(({ childRegionId, childPeerIds }) => [childRegionId, ...childPeerIds]);
    assert.equal(new Set([0, sent.operationId, ...ids]).size, 2 + 3 * 4);
  });
});
