import assert from "node:assert/strict";
import { FEATURE_LEVEL } from "@rhea/proto";
import { StoreTable } from "../cluster/store-table.js";
import type { RegionDescriptor, StoreIdentity } from "../cluster/index.js";
import { sampleIdentity } from "../testing/samples.js";
import { isIncomplete, planRebuild } from "./rebuild-plan.js";
import type { StoreReport } from "./store-reports.js";

const identity = (storeId: number, more: Partial<StoreIdentity> = {}) =>
  sampleIdentity(storeId, { incarnation: 3, ...more });
const region = (regionId: number, startKey: string, endKey: string, version = 2, confVer = 5): RegionDescriptor => ({
  regionId,
  startKey,
  endKey,
  version,
  confVer,
  peers: [1, 2, 3].map((storeId) => ({ peerId: regionId * 10 + storeId, storeId, role: 0 as const })),
});
const says = (
  store: StoreIdentity,
  led: readonly RegionDescriptor[],
  more: Partial<StoreReport> = {},
): StoreReport => ({
  featureLevel: FEATURE_LEVEL,
  hasHistory: true,
  store,
  led: new Map(led.map((one) => [one.regionId, one])),
  knownStores: [1, 2, 3].map((id) => identity(id)),
  held: [{ regionId: 7, peerId: 70 + store.storeId, confVer: 5 }],
  ...more,
});
const names = ({ stores }: ReturnType<typeof planRebuild>) =>
  stores.filter(({ isAccepted }) => isAccepted).map(({ store }) => store.name);

describe("survey of what stores know", () => {
  it("is complete where all stores are there and every key has a leader", () => {
    const words = [
      says(identity(1), [region(7, "", "m")]),
      says(identity(2), [region(8, "m", "")]),
      says(identity(3), []),
    ];
    const survey = planRebuild(words, [], 2);
    assert.deepEqual([survey.gaps, survey.conflicts, isIncomplete(survey)], [[], [], false]);
    assert.deepEqual(names(survey), ["s1", "s2", "s3"]);
    assert.equal(survey.nextId, 83 + 1_000_000);
  });

  it("allocates ids above those of peers without state, but not above what nobody can have allocated", () => {
    const held = [400, 2 ** 47].map((id) => ({ regionId: id, peerId: id + 1, confVer: 0 }));
    assert.equal(planRebuild([says(identity(1), [region(7, "", "")], { held })], [], 2).nextId, 401 + 1_000_000);
  });

  it("takes the newest report of a region, whoever says it first", () => {
    const words = [
      says(identity(1), [region(7, "", "", 1)]),
      says(identity(2), [region(7, "", "m"), region(8, "m", "")]),
      says(identity(3), [region(8, "m", "", 2, 4)]),
    ];
    for (const order of [words, words.toReversed()]) {
      const survey = planRebuild(order, [], 2);
      assert.deepEqual(survey.conflicts, []);
      assert.deepEqual(survey.regions, [region(7, "", "m"), region(8, "m", "")]);
    }
  });

  it("names silent stores and ranges without a leader", () => {
    const survey = planRebuild([says(identity(1), [region(8, "c", "m")])], [], 2);
    assert.deepEqual(survey.gaps, [
      { startKey: "", endKey: "c" },
      { startKey: "m", endKey: "" },
    ]);
    assert.deepEqual(
      survey.stores.filter(({ hasReported }) => !hasReported).map(({ store }) => store.name),
      ["s2", "s3"],
    );
    assert.equal(isIncomplete(survey), true);
  });

  it("leaves out a store that one old store list has and no region names", () => {
    const old = { knownStores: [identity(9)] };
    const words = [says(identity(1), [region(7, "", "")], old), says(identity(2), []), says(identity(3), [])];
    const survey = planRebuild(words, [], 2);
    assert.deepEqual([names(survey), isIncomplete(survey)], [["s1", "s2", "s3"], false]);
  });

  it("lets nobody decide between two regions that hold the same keys", () => {
    const words = [
      says(identity(1), [region(7, "", "m"), region(8, "m", "")]),
      says(identity(4), [region(90, "", "", 1)]),
    ];
    assert.match(planRebuild(words, [], 2).conflicts.join(), /region 90 .* and region 7 .* hold the same keys/);
  });

  it("does not take a second first region for the cluster while the real one has no leader", () => {
    const words = [says(identity(1), []), says(identity(4), [region(90, "", "", 1)], { held: [] })];
    assert.match(planRebuild(words, [], 2).conflicts.join(), /s1 holds region 7, which has no leader/);
  });

  it("does not mix a cluster with one that an empty PD began under the same ids", () => {
    const twin = identity(1, { uuid: "new", name: "newcomer" });
    const words = [
      says(twin, [region(7, "", "", 1, 1)], { knownStores: [twin] }),
      says(identity(2), [region(7, "", "", 1)]),
      says(identity(3), []),
    ];
    assert.match(
      planRebuild(words, [], 2).conflicts.join(),
      /newcomer and s2, s3 hold data and have never heard of each other/,
    );
    assert.deepEqual(planRebuild(words.slice(1), [], 2).conflicts, []);
  });

  it("does not take an empty store whose id was allocated twice, and lets a person decide between two with data", () => {
    const twin = identity(1, { uuid: "new", name: "newcomer", address: "n:1" });
    const empty = planRebuild([says(identity(1), [region(7, "", "")]), says(twin, [], { held: [] })], [], 2);
    assert.deepEqual(
      empty.stores.filter(({ problem }) => problem !== "").map(({ store }) => store.name),
      ["newcomer"],
    );
    assert.deepEqual(empty.conflicts, []);
    const full = planRebuild([says(identity(1), [region(7, "", "")]), says(twin, [])], [], 2);
    assert.match(full.conflicts.join(), /both hold data as store 1/);
  });

  it("does not take an empty store under the id of a silent one that others know", () => {
    const twin = identity(1, { uuid: "new", name: "newcomer", address: "n:1" });
    const words = [
      says(twin, [], { held: [], knownStores: [twin], hasHistory: false }),
      says(identity(2), [region(7, "", "")]),
    ];
    const survey = planRebuild([...words, says(identity(3), [])], [], 2);
    assert.deepEqual([names(survey), isIncomplete(survey)], [["s1", "s2", "s3"], true]);
    assert.match(survey.stores.find(({ store }) => store.uuid === "new")?.problem ?? "", /allocated twice/);
  });

  it("believes the stores, not PD's own records, about who is silent", () => {
    const table = new StoreTable();
    // First at the empty PD, then stopped because it does not belong here: one has the id of a store that does.
    table.putIdentity(identity(1, { uuid: "new", name: "newcomer", incarnation: 9 }), 0);
    table.putIdentity(identity(1005, { name: "other" }), 0);
    const words = [says(identity(2), [region(7, "", "")]), says(identity(3), [])];
    assert.deepEqual(names(planRebuild(words, table.all(), 2)), ["s1", "s2", "s3"]);
  });

  it("allocates no id that the lost PD may have allocated, however many the new one has allocated itself", () => {
    const words = [says(identity(1), [region(7, "", "")]), says(identity(2), []), says(identity(3), [])];
    assert.ok(planRebuild(words, [], 1002).nextId > 1_000_000);
  });

  it("knows that the cluster has begun by a store that is away, though those that are here never held a region", () => {
    const spare = { held: [], hasHistory: false };
    assert.equal(planRebuild([says(identity(3), [], spare)], [], 2).wasBootstrapped, true);
    assert.equal(
      planRebuild([says(identity(3), [], { ...spare, knownStores: [identity(3)] })], [], 2).wasBootstrapped,
      false,
    );
  });

  it("registers a store with an older disk as the others saw it last, and does not believe it", () => {
    const words = [
      says(identity(1, { incarnation: 2 }), [region(8, "", "", 9)]),
      says(identity(2), [region(7, "", "")]),
      says(identity(3), []),
    ];
    const survey = planRebuild(words, [], 2);
    const [first] = survey.stores;
    assert.deepEqual([first?.store.incarnation, first?.isAccepted], [3, true]);
    assert.match(first?.problem ?? "", /disk is stale: incarnation 2, others have seen 3/);
    assert.deepEqual(survey.regions, [region(7, "", "")]);
  });

  it("keeps a store removed permanently that PD still has a record of", () => {
    const table = new StoreTable();
    table.putIdentity(identity(1), 0);
    table.setDesiredState(1, { lifecycle: "tombstone" });
    const survey = planRebuild([says(identity(1), []), says(identity(2), [region(7, "", "")])], table.all(), 2);
    assert.ok(!names(survey).includes("s1"));
  });
});
