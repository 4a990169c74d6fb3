import { strict as assert } from "node:assert";
import { ClusterConfig, StepKind, type ClusterConfigInit } from "@rhea/proto";
import { isVoter, type ClusterSettings } from "../cluster/index.js";
import { header, operationRequest, overWire, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster } from "../testing/virtual-cluster.js";
import { addOperation } from "./operations-api.js";
import { regionHealth } from "./region-health.js";
import { drainStore, setStoreLabels } from "./stores-api.js";

/** Four regions on a store in each of these zones; "" has no label. */
async function inZones(zones: readonly string[], settings: Partial<ClusterSettings> = {}) {
  const world = new VirtualCluster({ isolationLevel: "zone", maxDownTimeMs: 30_000, ...settings });
  for (const zone of zones) {
    const store = await world.addStore(zone === "" ? {} : { zone });
    if (world.regions.size === 0) await world.bootstrap(store);
  }
  await world.time.advance(3000);
  await world.presplit(4, 20 * MIB);
  await world.time.advance(30_000);
  return { world, stores: [...world.stores.values()], regionId: [...world.regions.keys()][0]! };
}

/** The zones of the voters, each pattern once. */
function zonesOf(world: VirtualCluster): string[] {
  const patterns = [...world.regions.values()].map(({ peers }) =>
    peers
      .filter(isVoter)
      .map(({ storeId }) => world.stores.get(storeId)!.labels["zone"] ?? "-")
      .sort()
      .join(""),
  );
  return [...new Set(patterns)];
}

function problemOf(world: VirtualCluster, regionId: number): string {
  const { cluster } = world.leading;
  return regionHealth(cluster.regions.get(regionId)!, cluster, world.time.nowMs).isolationProblem!;
}

const set = (world: VirtualCluster, config: ClusterConfigInit) =>
  world.leading.config.update(overWire(ClusterConfig, config));

describe("an isolation level", () => {
  it("leaves a voter missing rather than beside another or on a store without the label, and says so", async () => {
    const { world, regionId } = await inZones(["a", "a", "b", "b", ""]);
    assert.deepEqual(zonesOf(world), ["ab"]);
    assert.match(
      problemOf(world, regionId),
      /3 voters need a zone each, live stores are in 2 \(a, b\), and 1 lack the label: label them \(--labels zone=NAME\), add a store/,
    );
    await world.addStore({ zone: "c" });
    await world.time.advance(30_000);
    assert.deepEqual([zonesOf(world), problemOf(world, regionId)], [["abc"], ""]);
  });

  it("neither replaces a dead zone nor promotes a learner in another, until it is lifted", async () => {
    const { world, stores, regionId } = await inZones(["a", "b", "c", "a"], { learners: 1 });
    world.kill(stores[2]!);
    await world.time.advance(120_000);
    assert.deepEqual(zonesOf(world), ["abc"]);
    assert.match(problemOf(world, regionId), /live stores are in 2/);
    await set(world, { isolationLevel: "" });
    await world.time.advance(30_000);
    assert.deepEqual(zonesOf(world), ["aab"]);
  });

  it("refuses a request, and tells a drain what it waits for", async () => {
    const { world, stores, regionId } = await inZones(["a", "b", "c", "a"]);
    const { storeId } = stores.find(
      (one) => !world.regions.get(regionId)!.peers.some((peer) => peer.storeId === one.storeId),
    )!;
    const request = operationRequest({ kind: "replace-peer", regionId, fromStoreId: stores[1]!.storeId, storeId });
    await assert.rejects(
      addOperation(world.leading, request),
      /is in zone a with the voter on store \d+, which the isolation/,
    );
    await drainStore(world.leading, storeRequest(stores[1]!));
    await world.time.advance(30_000);
    assert.match(world.infoOf(stores[1]!).drainBlocked!, /live stores are in 2 \(a, c\)/);
  });

  it("lets no drain take the last voter of a zone while another zone has two for a move", async () => {
    const { world, stores, regionId } = await inZones(["a", "b", "c"], { regionBalanceLimit: 0, isolationLevel: "" });
    const { storeId } = await world.addStore({ zone: "a" });
    // As a move within zone a leaves it when it is cut short.
    await set(world, { schedulingPaused: true });
    await addOperation(world.leading, operationRequest({ kind: "add-peer", regionId, storeId }));
    await world.time.advance(3000);
    assert.deepEqual(zonesOf(world).sort(), ["aabc", "abc"]);
    await drainStore(world.leading, storeRequest(stores[2]!));
    await set(world, { schedulingPaused: false, isolationLevel: "zone" });
    await world.time.advance(30_000);
    assert.deepEqual(zonesOf(world), ["abc"]);
  });

  it("is checked again before a new peer gets its vote", async () => {
    const { world, stores, regionId } = await inZones(["a", "b", "c"], { regionBalanceLimit: 0 });
    const { storeId } = await world.addStore({ zone: "d" });
    await addOperation(
      world.leading,
      operationRequest({ kind: "replace-peer", regionId, fromStoreId: stores[2]!.storeId, storeId }),
    );
    await setStoreLabels(world.leading, { header, storeId, labels: { zone: "a" }, origin: "user" });
    await world.time.advance(5000);
    assert.deepEqual(zonesOf(world), ["abc"]);
    assert.match(world.leading.operations.of(regionId)!.message, /is in zone a with the voter/);
  });

  it("holds after every removal on the way to a merge", async () => {
    const { world, stores } = await inZones(["a", "b", "c"], { regionBalanceLimit: 0 });
    const [source, target] = [...world.regions.values()];
    for (const at of [1, 2, 0]) {
      const { storeId } = await world.addStore({ ...stores[at]!.labels });
      const move = { kind: "replace-peer", regionId: target!.regionId, fromStoreId: stores[at]!.storeId, storeId };
      await addOperation(world.leading, operationRequest(move));
      await world.time.advance(3000);
    }
    const seen = new Set<string>();
    world.onStep = (_, { kind }) => kind === StepKind.REMOVE_PEER && zonesOf(world).map((zones) => seen.add(zones));
    const merge = { kind: "merge", regionId: source!.regionId, targetRegionId: target!.regionId };
    await addOperation(world.leading, operationRequest(merge));
    await world.time.advance(5000);
    assert.deepEqual([world.regions.size, [...seen]], [3, ["abc"]]);
  });

  it("refuses a merge that would need a vote where it allows none", async () => {
    const { world, stores } = await inZones(["a", "b", "c"], { regionBalanceLimit: 0, isolationLevel: "" });
    const [source, target] = [...world.regions.values()];
    const { storeId } = await world.addStore();
    const move = { kind: "replace-peer", regionId: target!.regionId, fromStoreId: stores[0]!.storeId, storeId };
    await addOperation(world.leading, operationRequest(move));
    await world.time.advance(3000);
    await set(world, { isolationLevel: "zone" });
    const merge = { kind: "merge", regionId: source!.regionId, targetRegionId: target!.regionId };
    await assert.rejects(addOperation(world.leading, operationRequest(merge)), /without the label zone/);
  });

  it("parts voters that stood together before it was set, also while balancing is off", async () => {
    const { world, regionId } = await inZones(["a", "a", "b"], { isolationLevel: "", regionBalanceLimit: 0 });
    await set(world, { isolationLevel: "zone" });
    assert.match(problemOf(world, regionId), /the voters on stores \d+ and \d+ share zone a; isolation level zone/);
    await world.addStore({ zone: "c" });
    await world.time.advance(30_000);
    assert.deepEqual(zonesOf(world), ["abc"]);
  });

  it("must be a location label, and stays in force when PD starts with other labels", async () => {
    const { world } = await inZones(["a"]);
    await assert.rejects(set(world, { isolationLevel: "row" }), /isolationLevel is row, allowed: "" or one of/);
    for (const locationLabels of ["zone, rack", "zone,zone", "zone,", "zone,a,b,c,d,e,f", "zone,constructor"])
      await assert.rejects(set(world, { locationLabels }), /locationLabels is/);
    world.metadata.set("config", ClusterConfig.encode({ isolationLevel: "row" }).finish());
    await world.restartPd();
    assert.equal(world.leading.cluster.settings.isolationLevel, "row");
  });
});
