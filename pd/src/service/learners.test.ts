import { strict as assert } from "node:assert";
import { ClusterConfig, RebuildRecordsRequest, type AddOperationRequestInit } from "@rhea/proto";
import { learnersOf } from "../cluster/index.js";
import { header, operationRequest, overWire, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { addOperation, cancelOperation } from "./operations-api.js";
import { rebuildRecords } from "./rebuild-api.js";
import { regionHealth } from "./region-health.js";
import { drainStore } from "./stores-api.js";

const want = (sim: VirtualCluster, learners: number) =>
  sim.leading.config.update(overWire(ClusterConfig, { learners }));
const ask = (sim: VirtualCluster, request: AddOperationRequestInit) =>
  addOperation(sim.leading, operationRequest(request));

/** The stores of each region's learners, in key order. */
const learnerStores = ({ regions }: VirtualCluster) =>
  [...regions.values()]
    .sort((a, b) => (a.startKey < b.startKey ? -1 : 1))
    .map((region) => learnersOf(region).map(({ storeId }) => storeId));

async function assertSettles(sim: VirtualCluster, learners?: number): Promise<void> {
  await sim.time.advance(120_000);
  if (learners !== undefined) assert.ok(sim.isHealthy(3, learners), JSON.stringify(learnerStores(sim)));
  const before = sim.stepCount;
  await sim.time.advance(120_000);
  assert.deepEqual([sim.stepCount - before, sim.leading.operations.runningCount], [0, 0], "steps at rest");
}

/** One region, and a store without a peer of it. */
async function withFreeStore(count = 4) {
  const { sim, stores } = await VirtualCluster.settled(count, 1, { maxDownTimeMs: 30_000 });
  const region = [...sim.regions.values()][0]!;
  const free = stores.find(({ storeId }) => sim.peersOn(storeId) === 0)!;
  return { sim, region, free, target: { regionId: region.regionId, storeId: free.storeId } };
}

describe("the setting learners", () => {
  it("is followed up and down, through splits, and onto new stores @slow", async () => {
    const { sim, stores } = await VirtualCluster.settled(5, 12, { learners: 1 });
    await assertSettles(sim, 1);
    for (const region of sim.regions.values()) region.size = 100 * MIB;
    await want(sim, 2);
    stores.push(await sim.addStore(), await sim.addStore());
    await assertSettles(sim, 2);
    assert.equal(sim.regions.size, 24);
    const peers = stores.map(({ storeId }) => sim.peersOn(storeId));
    assert.ok(Math.max(...peers) - Math.min(...peers) <= 2, peers.join());
    await want(sim, 0);
    await assertSettles(sim, 0);
  });

  it("gives way to voters when stores die or drain, waits while there are too few, and says what is missing @slow", async () => {
    const { sim, stores } = await VirtualCluster.settled(5, 6, { learners: 2, maxDownTimeMs: 30_000 });
    sim.kill(stores[0]!);
    await assertSettles(sim, 1);
    await drainStore(sim.leading, storeRequest(stores[1]!));
    await assertSettles(sim, 0);
    assert.equal(sim.lifecycleOf(stores[1]!), "tombstone");
    const { cluster } = sim.leading;
    const health = regionHealth(cluster.regions.find("")!, cluster, sim.leading.nowMs());
    assert.deepEqual([health.fullyReplicated, health.wantedLearners], [true, 2]);
    await sim.addStore();
    await assertSettles(sim, 1);
  });
});

describe("a learner that was added manually", () => {
  const on = ({ storeId }: VirtualStore, ...regions: boolean[]) => regions.map((has) => (has ? [storeId] : []));

  it("stays through restarts of PD, splits and its store's absence, until it is removed @slow", async () => {
    const { sim, region, free, target } = await withFreeStore();
    await ask(sim, { kind: "add-learner", ...target });
    await sim.restartPd();
    await assertSettles(sim, 1);
    assert.equal((await ask(sim, { kind: "add-learner", ...target })).alreadyDone, true);
    await sim.restartPd();
    region.size = 100 * MIB;
    await assertSettles(sim, 1);
    assert.deepEqual(learnerStores(sim), on(free, true, true));
    sim.kill(free);
    await assertSettles(sim, 0);
    await sim.restart(free);
    await assertSettles(sim, 1);
    await ask(sim, { kind: "remove-peer", ...target });
    await sim.time.advance(5_000);
    await sim.restartPd();
    await assertSettles(sim);
    assert.deepEqual(learnerStores(sim), on(free, false, true));
  });

  it("does not come back if it was removed while its store was away @slow", async () => {
    const { sim, free, target } = await withFreeStore();
    await ask(sim, { kind: "add-learner", ...target });
    await sim.time.advance(5_000);
    sim.kill(free);
    await assertSettles(sim, 0);
    await ask(sim, { kind: "remove-peer", ...target });
    await sim.restartPd();
    await sim.restart(free);
    await assertSettles(sim, 0);
  });

  it("is cleaned up if its operation was cancelled", async () => {
    const { sim, free, target } = await withFreeStore();
    const { operation } = await ask(sim, { kind: "add-learner", ...target });
    await sim.time.advance(100);
    assert.deepEqual(learnerStores(sim), on(free, true));
    await cancelOperation(sim.leading, { header, operationId: operation?.operationId ?? 0, origin: "user" });
    await assertSettles(sim, 0);
  });

  it("takes the place of one of PD's own, and may be one of them @slow", async () => {
    const { sim, region } = await withFreeStore(5);
    await want(sim, 1);
    await assertSettles(sim, 1);
    const other = [...sim.stores.values()].find(({ storeId }) => sim.peersOn(storeId) === 0)!;
    await ask(sim, { kind: "add-learner", regionId: region.regionId, storeId: other.storeId });
    await assertSettles(sim, 1);
    assert.deepEqual(learnerStores(sim), on(other, true));
    await want(sim, 2);
    await assertSettles(sim, 2);
    const storeId = learnersOf(region).find((peer) => peer.storeId !== other.storeId)!.storeId;
    const { operation } = await ask(sim, { kind: "add-learner", regionId: region.regionId, storeId });
    assert.equal(operation?.state, "succeeded");
    await want(sim, 0);
    await assertSettles(sim, 2);
  });

  it("comes back from the stores with the setting when PD has lost its records @slow", async () => {
    const { sim, free, target } = await withFreeStore(5);
    await ask(sim, { kind: "add-learner", ...target });
    await want(sim, 2);
    await assertSettles(sim, 2);
    await sim.wipePd();
    await sim.reconnect();
    await rebuildRecords(sim.leading, overWire(RebuildRecordsRequest, { header, origin: "user" }));
    await sim.reconnect();
    await assertSettles(sim, 2);
    await want(sim, 0);
    await assertSettles(sim, 1);
    assert.deepEqual(learnerStores(sim), on(free, true));
  });
});
