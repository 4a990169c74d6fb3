import { strict as assert } from "node:assert";
import { header, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster } from "../testing/virtual-cluster.js";
import { drainStore, removeStore, setStoreLabels } from "./stores-api.js";

async function setLabels(world: VirtualCluster, storeId: number, labels: Record<string, string>): Promise<void> {
  const done = setStoreLabels(world.leading, { header, storeId, labels, origin: "operator" });
  world.leading.tick();
  await done;
}

describe("labels set through PD", () => {
  it("are laid over the store's own and win over them, also when it registers anew and PD restarts", async () => {
    const world = new VirtualCluster();
    const store = await world.addStore({ host: "n1", zone: "told" });
    await setLabels(world, store.storeId, { zone: "a" });
    assert.deepEqual(world.infoOf(store).store?.labels, { host: "n1", zone: "a" });
    await setLabels(world, store.storeId, { rack: "r1" });
    const all = { host: "n2", zone: "a", rack: "r1" };
    store.labels["host"] = "n2";
    world.kill(store);
    await world.restart(store);
    assert.deepEqual(world.infoOf(store).store?.labels, all);
    store.isAlive = false;
    await world.restartPd();
    assert.deepEqual(world.infoOf(store).store?.labels, all, "from what is persisted alone");
  });

  it("uncover the store's own when they are taken away, also after a restart of PD", async () => {
    const world = new VirtualCluster();
    const store = await world.addStore({ zone: "told" });
    await setLabels(world, store.storeId, { zone: "a", rack: "r1" });
    store.isAlive = false;
    await world.restartPd();
    await setLabels(world, store.storeId, { zone: "" });
    assert.deepEqual(world.infoOf(store).store?.labels, { zone: "told", rack: "r1" });
  });

  it("are not written again when nothing differs", async () => {
    const world = new VirtualCluster();
    const store = await world.addStore();
    let saves = 0;
    const { records } = world.leading;
    const save = records.saveStore.bind(records);
    records.saveStore = (record) => (saves++, save(record));
    await setLabels(world, store.storeId, { zone: "a" });
    await setLabels(world, store.storeId, { zone: "a" });
    assert.equal(saves, 1);
  });

  it("move replicas to where they belong by them", async () => {
    const { world, stores } = await VirtualCluster.settled(4, 4, {}, MIB);
    const zones = ["a", "a", "b", "c"];
    for (const [i, { storeId }] of stores.entries()) await setLabels(world, storeId, { zone: zones[i] ?? "" });
    await world.time.advance(120_000);
    const zoneOf = new Map(stores.map(({ storeId }, i) => [storeId, zones[i]]));
    for (const { peers } of world.regions.values())
      assert.equal(new Set(peers.map(({ storeId }) => zoneOf.get(storeId))).size, 3);
  });

  it("are refused for stores that are unknown or gone, and without a name", async () => {
    const world = new VirtualCluster();
    const store = await world.addStore();
    await assert.rejects(setLabels(world, 77, { zone: "a" }), { code: "NOT_FOUND" });
    await assert.rejects(setLabels(world, store.storeId, { "": "a" }), { code: "INVALID_ARGUMENT" });
    await drainStore(world.leading, storeRequest(store, true));
    await removeStore(world.leading, storeRequest(store, true));
    await assert.rejects(setLabels(world, store.storeId, { zone: "a" }), { code: "OPERATION_REFUSED" });
  });
});
