import { strict as assert } from "node:assert";
import { header } from "../testing/requests.js";
import { MIB, VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { evictLeaders } from "./stores-api.js";

const REGIONS = 12;

async function startCluster(): Promise<{ sim: VirtualCluster; store: VirtualStore }> {
  const { sim, stores } = await VirtualCluster.settled(3, REGIONS, {}, MIB);
  const store = stores[0]!;
  assert.ok(sim.leadersOn(store.storeId) > 0);
  return { sim, store };
}

const evict = (sim: VirtualCluster, { storeId }: VirtualStore, ttlMs: number, release = false) =>
  evictLeaders(sim.leading, { header, storeId, ttlMs, release, origin: "operator" });

describe("a lease under which leaders leave a store", () => {
  it("empties the store of leaders, keeps its followers, and ends by itself", async () => {
    const { sim, store } = await startCluster();
    evict(sim, store, 30_000);
    await sim.time.advance(10_000);
    assert.equal(sim.leadersOn(store.storeId), 0);
    assert.equal(sim.peersOn(store.storeId), REGIONS);
    assert.equal(sim.infoOf(store).evictLeadersMsLeft, 20_000);
    await sim.time.advance(19_000);
    assert.equal(sim.leadersOn(store.storeId), 0, "no leader comes while it holds");
    await sim.time.advance(31_000);
    assert.equal(sim.infoOf(store).evictLeadersMsLeft, 0);
    assert.ok(sim.leadersOn(store.storeId) > 0, "leaders come back when it is over");
    assert.equal(sim.peersOn(store.storeId), REGIONS);
  });

  it("holds for as long as it is renewed", async () => {
    const { sim, store } = await startCluster();
    for (let i = 0; i < 12; i++) {
      evict(sim, store, 30_000);
      await sim.time.advance(10_000);
      assert.equal(sim.leadersOn(store.storeId), 0);
    }
  });

  it("ends at once when it is released", async () => {
    const { sim, store } = await startCluster();
    evict(sim, store, 3_600_000);
    await sim.time.advance(10_000);
    assert.equal(sim.leadersOn(store.storeId), 0);
    evict(sim, store, 0, true);
    assert.equal(sim.infoOf(store).evictLeadersMsLeft, 0);
    await sim.time.advance(30_000);
    assert.ok(sim.leadersOn(store.storeId) > 0);
  });

  it("takes a leader away again that an election brought there, also of a store that restarts", async () => {
    const { sim, store } = await startCluster();
    evict(sim, store, 3_600_000);
    await sim.time.advance(10_000);
    const [other] = [...sim.stores.values()].filter((one) => one !== store);
    assert.ok(other !== undefined);
    sim.kill(other);
    await sim.time.advance(3000);
    await sim.restart(other);
    await sim.time.advance(20_000);
    assert.equal(sim.leadersOn(store.storeId), 0);
    sim.kill(store);
    await sim.time.advance(3000);
    await sim.restart(store);
    await sim.time.advance(20_000);
    assert.equal(sim.leadersOn(store.storeId), 0, "it is the store's, not the process's");
    assert.equal(sim.peersOn(store.storeId), REGIONS);
  });

  it("is forgotten by the next leader of PD until its holder renews it", async () => {
    const { sim, store } = await startCluster();
    evict(sim, store, 3_600_000);
    await sim.time.advance(10_000);
    await sim.restartPd();
    assert.equal(sim.infoOf(store).evictLeadersMsLeft, 0);
    evict(sim, store, 30_000);
    await sim.time.advance(5_000);
    assert.equal(sim.leadersOn(store.storeId), 0);
  });

  it("is refused for a time beyond an hour", async () => {
    const { sim, store } = await startCluster();
    assert.throws(() => evict(sim, store, 3_600_001), { code: "INVALID_ARGUMENT" });
  });
});
