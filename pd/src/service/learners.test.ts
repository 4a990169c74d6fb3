import { strict as assert } from "node:assert";
import { ClusterConfig, RebuildRecordsRequest, type AddOperationRequestInit } from "@rhea/proto";
import { learnersOf } from "../cluster/index.js";
import { header, operationRequest, overWire, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { addOperation, cancelOperation } from "./operations-api.js";
import { rebuildRecords } from "./rebuild-api.js";
import { regionHealth } from "./region-health.js";
import { drainStore } from "./stores-api.js";

const want = (world: VirtualCluster, learners: number) =>
  world.leading.config.update(overWire(ClusterConfig, { learners }));
const ask = (world: VirtualCluster, request: AddOperationRequestInit) =>
  addOperation(world.leading, operationRequest(request));

/** The stores of each region's learners, in key order. */
const learnerStores = ({ regions }: VirtualCluster) =>
  [...regions.values()]
    .sort((a, b) => (a.startKey < b.startKey ? -1 : 1))
    .map((region) => learnersOf(region).map(({ storeId }) => storeId));

async function assertSettles(world: VirtualCluster, learners?: number): Promise<void> {
  await world.time.advance(120_000);
  if (learners !== undefined) assert.ok(world.isHealthy(3, learners), JSON.stringify(learnerStores(world)));
  const before = world.stepCount;
  await world.time.advance(120_000);
  assert.deepEqual([world.stepCount - before, world.leading.operations.runningCount], [0, 0], "steps at rest");
}

/** One region, and a store without a peer of it. */
async function withFreeStore(count = 4) {
  const { world, stores } = await VirtualCluster.settled(count, 1, { maxDownTimeMs: 30_000 });
  const region = [...world.regions.values()][0]!;
  const free = stores.find(({ storeId }) => world.peersOn(storeId) === 0)!;
  return { world, region, free, target: { regionId: region.regionId, storeId: free.storeId } };
}

describe("the setting learners", () => {
  it("is followed up and down, through splits, and onto new stores", async () => {
    const { world, stores } = await VirtualCluster.settled(5, 12, { learners: 1 });
    await assertSettles(world, 1);
    for (const region of world.regions.values()) region.size = 100 * MIB;
    await want(world, 2);
    stores.push(await world.addStore(), await world.addStore());
    await assertSettles(world, 2);
    assert.equal(world.regions.size, 24);
    const peers = stores.map(({ storeId }) => world.peersOn(storeId));
    assert.ok(Math.max(...peers) - Math.min(...peers) <= 2, peers.join());
    await want(world, 0);
    await assertSettles(world, 0);
  });

  it("gives way to voters when stores die or drain, rests while there are too few, and says what is missing", async () => {
    const { world, stores } = await VirtualCluster.settled(5, 6, { learners: 2, maxDownTimeMs: 30_000 });
    world.kill(stores[0]!);
    await assertSettles(world, 1);
    await drainStore(world.leading, storeRequest(stores[1]!));
    await assertSettles(world, 0);
    assert.equal(world.lifecycleOf(stores[1]!), "tombstone");
    const { cluster } = world.leading;
    const health = regionHealth(cluster.regions.find("")!, cluster, world.leading.nowMs());
    assert.deepEqual([health.fullyReplicated, health.wantedLearners], [true, 2]);
    await world.addStore();
    await assertSettles(world, 1);
  });

  it("waits until every store is upgraded", async () => {
    const world = new VirtualCluster({ learners: 1 });
    const old = await world.addStore({}, 4);
    await world.bootstrap(old);
    for (let i = 0; i < 3; i++) await world.addStore();
    await assertSettles(world, 0);
    world.kill(old);
    old.featureLevel = 5;
    await world.restart(old);
    await assertSettles(world, 1);
  });
});

describe("a learner that was added by hand", () => {
  const on = ({ storeId }: VirtualStore, ...regions: boolean[]) => regions.map((has) => (has ? [storeId] : []));

  it("stays through restarts of PD, splits and its store's absence, until it is removed", async () => {
    const { world, region, free, target } = await withFreeStore();
    await ask(world, { kind: "add-learner", ...target });
    await world.restartPd();
    await assertSettles(world, 1);
    assert.equal((await ask(world, { kind: "add-learner", ...target })).alreadyDone, true);
    await world.restartPd();
    region.size = 100 * MIB;
    await assertSettles(world, 1);
    assert.deepEqual(learnerStores(world), on(free, true, true));
    world.kill(free);
    await assertSettles(world, 0);
    await world.restart(free);
    await assertSettles(world, 1);
    await ask(world, { kind: "remove-peer", ...target });
    await world.time.advance(5_000);
    await world.restartPd();
    await assertSettles(world);
    assert.deepEqual(learnerStores(world), on(free, false, true));
  });

  it("does not come back if it was removed while its store was away", async () => {
    const { world, free, target } = await withFreeStore();
    await ask(world, { kind: "add-learner", ...target });
    await world.time.advance(5_000);
    world.kill(free);
    await assertSettles(world, 0);
    await ask(world, { kind: "remove-peer", ...target });
    await world.restartPd();
    await world.restart(free);
    await assertSettles(world, 0);
  });

  it("is cleaned up if its operation was cancelled", async () => {
    const { world, free, target } = await withFreeStore();
    const { operation } = await ask(world, { kind: "add-learner", ...target });
    await world.time.advance(100);
    assert.deepEqual(learnerStores(world), on(free, true));
    await cancelOperation(world.leading, { header, operationId: operation?.operationId ?? 0, origin: "user" });
    await assertSettles(world, 0);
  });

  it("takes the place of one of PD's own, and may be one of them", async () => {
    const { world, region } = await withFreeStore(5);
    await want(world, 1);
    await assertSettles(world, 1);
    const other = [...world.stores.values()].find(({ storeId }) => world.peersOn(storeId) === 0)!;
    await ask(world, { kind: "add-learner", regionId: region.regionId, storeId: other.storeId });
    await assertSettles(world, 1);
    assert.deepEqual(learnerStores(world), on(other, true));
    await want(world, 2);
    await assertSettles(world, 2);
    const storeId = learnersOf(region).find((peer) => peer.storeId !== other.storeId)!.storeId;
    const { operation } = await ask(world, { kind: "add-learner", regionId: region.regionId, storeId });
    assert.equal(operation?.state, "succeeded");
    await want(world, 0);
    await assertSettles(world, 2);
  });

  it("comes back from the stores with the setting when PD has lost its records", async () => {
    const { world, free, target } = await withFreeStore(5);
    await ask(world, { kind: "add-learner", ...target });
    await want(world, 2);
    await assertSettles(world, 2);
    await world.wipePd();
    await world.reconnect();
    await rebuildRecords(world.leading, overWire(RebuildRecordsRequest, { header, origin: "user" }));
    await world.reconnect();
    await assertSettles(world, 2);
    await want(world, 0);
    await assertSettles(world, 1);
    assert.deepEqual(learnerStores(world), on(free, true));
  });
});
