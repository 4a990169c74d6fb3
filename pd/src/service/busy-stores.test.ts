import { strict as assert } from "node:assert";
import { operationRequest, storeRequest } from "../testing/requests.js";
import { VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { addOperation } from "./operations-api.js";
import { drainStore } from "./stores-api.js";

/** Three stores and an empty one, all of which say that they are busy in every heartbeat. */
async function underLoad(busyReasons = ["engine_behind"]) {
  const { sim, stores } = await VirtualCluster.settled(3, 12, { maxDownTimeMs: 30_000 });
  const { settings } = sim.leading.cluster;
  sim.leading.cluster.settings = { ...settings, schedulingPaused: true };
  const spare = await sim.addStore();
  for (const store of sim.stores.values()) store.stats = () => ({ isBusy: true, busyReasons });
  await sim.time.advance(2000);
  sim.leading.cluster.settings = settings;
  return { sim, first: stores[0] as VirtualStore, spare };
}

describe("stores whose engines are behind for as long as the load lasts", () => {
  it("take the leaders and peers of a store that drains", async () => {
    const { sim, first } = await underLoad();
    await drainStore(sim.leading, storeRequest(first));
    await sim.time.advance(60_000);
    assert.equal(sim.lifecycleOf(first), "tombstone");
  });

  it("take the peers of a dead store, also on request @slow", async () => {
    const { sim, first, spare } = await underLoad();
    sim.kill(first);
    await sim.time.advance(5000);
    const [regionId] = sim.regions.keys();
    const replace = { kind: "replace-peer", regionId: regionId!, fromStoreId: first.storeId, storeId: spare.storeId };
    await addOperation(sim.leading, operationRequest(replace));
    await sim.time.advance(60_000);
    assert.ok(sim.isHealthy());
  });

  it("get nothing for the sake of balance @slow", async () => {
    const { sim, spare } = await underLoad();
    await sim.time.advance(60_000);
    assert.equal(sim.peersOn(spare.storeId), 0);
  });

  for (const reasons of [["engine_behind", "disk_stalled"], []])
    it(`are not taken for such where they are busy with [${reasons.join()}] @slow`, async () => {
      const { sim, first, spare } = await underLoad(reasons);
      await drainStore(sim.leading, storeRequest(first));
      await sim.time.advance(60_000);
      assert.equal(sim.peersOn(spare.storeId), 0);
    });
});
