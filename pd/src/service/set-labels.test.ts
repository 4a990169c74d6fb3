import { strict as assert } from "node:assert";
import { header, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster } from "../testing/virtual-cluster.js";
import { drainStore, removeStore, setStoreLabels } from "./stores-api.js";

async function setLabels(sim: VirtualCluster, storeId: number, labels: Record<string, string>): Promise<void> {
  const done = setStoreLabels(sim.leading, { header, storeId, labels, origin: "operator" });
  sim.leading.tick();
  await done;
}

describe("labels set through PD", () => {
  it("are laid over the store's own and win over them, also when it registers again and PD restarts", async () => {
    const sim = new VirtualCluster();
    const store = await sim.addStore({ host: "n1", zone: "told" });
    await setLabels(sim, store.storeId, { zone: "a" });
    assert.deepEqual(sim.infoOf(store).store?.labels, { host: "n1", zone: "a" });
    await setLabels(sim, store.storeId, { rack: "r1" });
    const all = { host: "n2", zone: "a", rack: "r1" };
    store.labels["host"] = "n2";
    sim.kill(store);
    await sim.restart(store);
    assert.deepEqual(sim.infoOf(store).store?.labels, all);
    store.isAlive = false;
    await sim.restartPd();
    assert.deepEqual(sim.infoOf(store).store?.labels, all, "from what is persisted alone");
  });

  it("uncover the store's own when they are taken away, also after a restart of PD", async () => {
    const sim = new VirtualCluster();
    const store = await sim.addStore({ zone: "told" });
    await setLabels(sim, store.storeId, { zone: "a", rack: "r1" });
    store.isAlive = false;
    await sim.restartPd();
    await setLabels(sim, store.storeId, { zone: "" });
    assert.deepEqual(sim.infoOf(store).store?.labels, { zone: "told", rack: "r1" });
  });

  it("are not written again when nothing differs", async () => {
    const sim = new VirtualCluster();
    const store = await sim.addStore();
    let saves = 0;
    const { records } = sim.leading;
    const save = records.saveStore.bind(records);
    records.saveStore = (record) => (saves++, save(record));
    await setLabels(sim, store.storeId, { zone: "a" });
    await setLabels(sim, store.storeId, { zone: "a" });
    assert.equal(saves, 1);
  });

  it("move replicas to where they belong by them", async () => {
    const { sim, stores } = await VirtualCluster.settled(4, 4, {}, MIB);
    const zones = ["a", "a", "b", "c"];
    for (const [i, { storeId }] of stores.entries()) await setLabels(sim, storeId, { zone: zones[i] ?? "" });
    await sim.time.advance(120_000);
    const zoneOf = new Map(stores.map(({ storeId }, i) => [storeId, zones[i]]));
    for (const { peers } of sim.regions.values())
      assert.equal(new Set(peers.map(({ storeId }) => zoneOf.get(storeId))).size, 3);
  });

  it("are refused for stores that are unknown or gone, and without a name", async () => {
    const sim = new VirtualCluster();
    const store = await sim.addStore();
    await assert.rejects(setLabels(sim, 77, { zone: "a" }), { code: "NOT_FOUND" });
    await assert.rejects(setLabels(sim, store.storeId, { "": "a" }), { code: "INVALID_ARGUMENT" });
    await drainStore(sim.leading, storeRequest(store, true));
    await removeStore(sim.leading, storeRequest(store, true));
    await assert.rejects(setLabels(sim, store.storeId, { zone: "a" }), { code: "OPERATION_REFUSED" });
  });
});
