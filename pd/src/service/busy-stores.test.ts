import { strict as assert } from "node:assert";
import { operationRequest, storeRequest } from "../testing/requests.js";
import { VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { addOperation } from "./operations-api.js";
import { drainStore } from "./stores-api.js";

/** Three stores and an empty one, all of which say that they are busy in every heartbeat. */
async function underLoad(busyReasons = ["engine_behind"]) {
  const { world, stores } = await VirtualCluster.settled(3, 12, { maxDownTimeMs: 30_000 });
  const { settings } = world.leading.cluster;
  world.leading.cluster.settings = { ...settings, schedulingPaused: true };
  const spare = await world.addStore();
  for (const store of world.stores.values()) store.stats = () => ({ isBusy: true, busyReasons });
  await world.time.advance(2000);
  world.leading.cluster.settings = settings;
  return { world, first: stores[0] as VirtualStore, spare };
}

describe("stores whose engines are behind for as long as the load lasts", () => {
  it("take the leaders and peers of a store that drains", async () => {
    const { world, first } = await underLoad();
    await drainStore(world.leading, storeRequest(first));
    await world.time.advance(60_000);
    assert.equal(world.lifecycleOf(first), "tombstone");
  });

  it("take the peers of a dead store, also on request", async () => {
    const { world, first, spare } = await underLoad();
    world.kill(first);
    await world.time.advance(5000);
    const [regionId] = world.regions.keys();
    const replace = { kind: "replace-peer", regionId: regionId!, fromStoreId: first.storeId, storeId: spare.storeId };
    await addOperation(world.leading, operationRequest(replace));
    await world.time.advance(60_000);
    assert.ok(world.isHealthy());
  });

  it("get nothing for the sake of balance", async () => {
    const { world, spare } = await underLoad();
    await world.time.advance(60_000);
    assert.equal(world.peersOn(spare.storeId), 0);
  });

  for (const reasons of [["engine_behind", "disk_stalled"], []])
    it(`are not taken for such where they are busy with [${reasons.join()}]`, async () => {
      const { world, first, spare } = await underLoad(reasons);
      await drainStore(world.leading, storeRequest(first));
      await world.time.advance(60_000);
      assert.equal(world.peersOn(spare.storeId), 0);
    });
});
