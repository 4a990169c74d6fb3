import { strict as assert } from "node:assert";
import { Store, StoreState, StoreToPd } from "@rhea/proto";
import { identityFromProto, storeToProto } from "../cluster/index.js";
import { header, overWire } from "../testing/requests.js";
import { MIB, VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { reinitializeStore } from "./reinitialize.js";
import { drainStore, reportDiskLost } from "./stores-api.js";

describe("a store that asks to reinitialize because its disk is stale", () => {
  async function startCluster(repair: "pd" | "operator" = "pd") {
    const settings = { leaderBalanceLimit: 0, regionBalanceLimit: 0, repair };
    const { sim, stores } = await VirtualCluster.of(3, settings, 20 * MIB);
    await sim.time.advance(10_000);
    assert.ok(sim.isHealthy());
    return { sim, stores };
  }
  const registered = (sim: VirtualCluster, { storeId }: VirtualStore) =>
    overWire(Store, storeToProto(sim.leading.cluster.stores.get(storeId)!, StoreState.STORE_UP));
  const ask = async (sim: VirtualCluster, asker: VirtualStore, change: Partial<Store> = {}) => {
    const store = { ...registered(sim, asker), bootNonce: Buffer.alloc(16, 9), ...change };
    const { waitsFor = "" } = await reinitializeStore(sim.leading, { header, store });
    return waitsFor;
  };

  it("may once every region has a live majority without it; a new store takes its peers, and it becomes a tombstone", async () => {
    const { sim, stores } = await startCluster();
    const [old, other] = stores as [VirtualStore, VirtualStore];
    sim.kill(old);
    sim.kill(other);
    assert.match(await ask(sim, old), /PD heard from store \d+ a moment ago/);
    await sim.time.advance(5000);
    assert.match(await ask(sim, old), /region \d+.* (1 of 3 voters are live, 2 needed|no live leader)/);
    assert.equal(sim.leading.cluster.stores.get(old.storeId)?.diskLost, false);
    await sim.restart(other);
    await sim.time.advance(5000);
    assert.equal(await ask(sim, old), "");
    assert.equal(await ask(sim, old), "", "asked again after a crash");
    const fresh = await sim.addStore();
    await sim.time.advance(20_000);
    assert.ok(sim.isHealthy());
    assert.equal(sim.peersOn(fresh.storeId), 1);
    assert.equal(sim.lifecycleOf(old), "tombstone");
  });

  it("waits as one of two voters, because the other cannot remove it alone", async () => {
    const { sim, stores } = await VirtualCluster.of(2, { leaderBalanceLimit: 0, regionBalanceLimit: 0 }, 20 * MIB);
    await sim.time.advance(10_000);
    const { regions } = sim.leading.cluster;
    const follower = stores.find(({ storeId }) => regions.usage(storeId).leaderRegionIds.size === 0)!;
    sim.kill(follower);
    await sim.time.advance(5000);
    assert.match(await ask(sim, follower), /1 of 2 voters are live, 2 needed/);
    assert.equal(sim.leading.cluster.stores.get(follower.storeId)?.diskLost, false);
  });

  it("waits where a leader has not been heard since PD leads: the whole site may have been set back", async () => {
    const { sim, stores } = await startCluster();
    for (const store of stores) sim.kill(store);
    await sim.restartPd();
    await sim.time.advance(5000);
    assert.match(await ask(sim, stores[0]!), /have not been reported since this PD became leader/);
  });

  it("is known by its shorter log after a restart of PD too, and leaves its place to the newest disk", async () => {
    const { sim, stores } = await startCluster();
    const [store] = stores as [VirtualStore];
    sim.leading.heartbeats.onMessage(store.storeId, overWire(StoreToPd, { stats: { logFrame: 70 } }));
    sim.kill(store);
    await sim.time.advance(4_000);
    await sim.restartPd();
    const next = { ...identityFromProto(registered(sim, store)), incarnation: store.incarnation + 1 };
    await assert.rejects(sim.leading.storeManager.putStore({ ...next, bootNonce: "aa" }, true, 70), {
      code: "STALE_IDENTITY",
    });
    await sim.leading.storeManager.putStore({ ...next, bootNonce: "bb" }, true, 71);
  });

  it("is asked about again each time: what another store has lost since counts", async () => {
    const { sim, stores } = await startCluster();
    const [old, other] = stores as [VirtualStore, VirtualStore];
    sim.kill(old);
    await sim.time.advance(5000);
    assert.equal(await ask(sim, old), "");
    sim.kill(other);
    await sim.time.advance(5000);
    assert.notEqual(await ask(sim, old), "");
  });

  it("keeps its place when its newest disk comes back after all, also in the run that PD knows", async () => {
    const { sim, stores } = await startCluster();
    const [store] = stores as [VirtualStore];
    const known = () => sim.leading.cluster.stores.get(store.storeId)!;
    sim.kill(store);
    await sim.time.advance(5000);
    assert.equal(await ask(sim, store), "");
    assert.deepEqual([known().lifecycle, known().diskLost, known().drainOrigin], ["draining", true, "store"]);
    await sim.leading.storeManager.putStore(identityFromProto(registered(sim, store)));
    assert.deepEqual([known().lifecycle, known().diskLost, known().drainOrigin], ["up", false, ""]);
    await sim.restartPd();
    assert.equal(known().lifecycle, "up");
  });

  it("keeps waiting under an operator while no quorum exists without it, so that a recovery can use its data", async () => {
    const { sim, stores } = await startCluster("operator");
    for (const store of stores.slice(0, 2)) sim.kill(store);
    await sim.time.advance(10_000);
    const { waitsFor } = await reinitializeStore(sim.leading, { header, store: registered(sim, stores[0]!) });
    assert.match(waitsFor ?? "", /region/);
  });

  it("is refused where its newest disk runs, where it is another store, and where an operator replaces stores", async () => {
    const { sim, stores } = await startCluster();
    const [store] = stores as [VirtualStore];
    await assert.rejects(ask(sim, store), /another process of it is running: this disk is a copy/);
    await assert.rejects(ask(sim, store, { uuid: Buffer.alloc(16) }), /not the registered one/);
    await assert.rejects(ask(sim, store, { name: "another" }), /not the registered one/);
    await assert.rejects(ask(sim, store, { storeId: 900 }), /PD does not know it/);
    const cared = await startCluster("operator");
    const [lost] = cared.stores as [VirtualStore];
    cared.sim.kill(lost);
    await reportDiskLost(cared.sim.leading, { header, storeId: lost.storeId, origin: "operator", reason: "" });
    await drainStore(cared.sim.leading, { header, storeId: lost.storeId, origin: "operator", force: false });
    await assert.rejects(ask(cared.sim, lost), {
      code: "OPERATION_REFUSED",
      message: /the operator replaces/,
    });
  });
});
