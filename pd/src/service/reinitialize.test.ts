import { strict as assert } from "node:assert";
import { Store, StoreState, StoreToPd } from "@rhea/proto";
import { identityFromProto, storeToProto } from "../cluster/index.js";
import { header, overWire } from "../testing/requests.js";
import { MIB, VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { beginAnew } from "./reinitialize.js";
import { drainStore, reportDiskLost } from "./stores-api.js";

describe("a store that asks to begin anew because its disk is an older image", () => {
  async function startCluster(repair: "pd" | "operator" = "pd") {
    const settings = { leaderBalanceLimit: 0, regionBalanceLimit: 0, repair };
    const { world, stores } = await VirtualCluster.of(3, settings, 20 * MIB);
    await world.time.advance(10_000);
    assert.ok(world.isHealthy());
    return { world, stores };
  }
  const registered = (world: VirtualCluster, { storeId }: VirtualStore) =>
    overWire(Store, storeToProto(world.leading.cluster.stores.get(storeId)!, StoreState.STORE_UP));
  const ask = async (world: VirtualCluster, asker: VirtualStore, change: Partial<Store> = {}) => {
    const store = { ...registered(world, asker), bootNonce: Buffer.alloc(16, 9), ...change };
    const { waitsFor = "" } = await beginAnew(world.leading, { header, store });
    return waitsFor;
  };

  it("may once every region has a live majority without it; a new store takes its peers, and it becomes a tombstone", async () => {
    const { world, stores } = await startCluster();
    const [old, other] = stores as [VirtualStore, VirtualStore];
    world.kill(old);
    world.kill(other);
    assert.match(await ask(world, old), /PD heard from store \d+ a moment ago/);
    await world.time.advance(5000);
    assert.match(await ask(world, old), /region \d+.* (1 of 2 voters are live, 2 needed|no live leader)/);
    assert.equal(world.leading.cluster.stores.get(old.storeId)?.diskLost, false);
    await world.restart(other);
    await world.time.advance(5000);
    assert.equal(await ask(world, old), "");
    assert.equal(await ask(world, old), "", "asked again after a crash");
    const fresh = await world.addStore();
    await world.time.advance(20_000);
    assert.ok(world.isHealthy());
    assert.equal(world.peersOn(fresh.storeId), 1);
    assert.equal(world.lifecycleOf(old), "tombstone");
  });

  it("waits where a leader has not been heard since PD leads: the whole site may have been set back", async () => {
    const { world, stores } = await startCluster();
    for (const store of stores) world.kill(store);
    await world.restartPd();
    await world.time.advance(5000);
    assert.match(await ask(world, stores[0]!), /have not been reported since this PD became leader/);
  });

  it("is known by its shorter log after a restart of PD too, and leaves its place to the newest disk", async () => {
    const { world, stores } = await startCluster();
    const [store] = stores as [VirtualStore];
    world.leading.heartbeats.onMessage(store.storeId, overWire(StoreToPd, { stats: { logFrame: 70 } }));
    world.kill(store);
    await world.time.advance(4_000);
    await world.restartPd();
    const next = { ...identityFromProto(registered(world, store)), incarnation: store.incarnation + 1 };
    await assert.rejects(world.leading.storeManager.putStore({ ...next, bootNonce: "aa" }, true, 70), {
      code: "STALE_IDENTITY",
    });
    await world.leading.storeManager.putStore({ ...next, bootNonce: "bb" }, true, 71);
  });

  it("is asked about anew each time: what another store has lost since counts", async () => {
    const { world, stores } = await startCluster();
    const [old, other] = stores as [VirtualStore, VirtualStore];
    world.kill(old);
    await world.time.advance(5000);
    assert.equal(await ask(world, old), "");
    world.kill(other);
    await world.time.advance(5000);
    assert.notEqual(await ask(world, old), "");
  });

  it("keeps its place when its newest disk comes back after all, also in the run that PD knows", async () => {
    const { world, stores } = await startCluster();
    const [store] = stores as [VirtualStore];
    const known = () => world.leading.cluster.stores.get(store.storeId)!;
    world.kill(store);
    await world.time.advance(5000);
    assert.equal(await ask(world, store), "");
    const { lifecycle, diskLost } = known();
    assert.deepEqual([lifecycle, diskLost], ["draining", true]);
    await world.leading.storeManager.putStore(identityFromProto(registered(world, store)));
    assert.deepEqual([known().lifecycle, known().diskLost, known().drainOrigin], ["up", false, ""]);
    await world.restartPd();
    assert.equal(known().lifecycle, "up");
  });

  it("keeps waiting under an operator while no quorum exists without it, so that a recovery can use its data", async () => {
    const { world, stores } = await startCluster("operator");
    for (const store of stores.slice(0, 2)) world.kill(store);
    await world.time.advance(10_000);
    const { waitsFor } = await beginAnew(world.leading, { header, store: registered(world, stores[0]!) });
    assert.match(waitsFor ?? "", /region/);
  });

  it("is refused where its newest disk runs, where it is another store, and where an operator replaces stores", async () => {
    const { world, stores } = await startCluster();
    const [store] = stores as [VirtualStore];
    await assert.rejects(ask(world, store), /another process of it is running: this disk is a copy/);
    await assert.rejects(ask(world, store, { uuid: Buffer.alloc(16) }), /not the registered one/);
    await assert.rejects(ask(world, store, { name: "another" }), /not the registered one/);
    await assert.rejects(ask(world, store, { storeId: 900 }), /PD does not know it/);
    const cared = await startCluster("operator");
    const [lost] = cared.stores as [VirtualStore];
    cared.world.kill(lost);
    await reportDiskLost(cared.world.leading, { header, storeId: lost.storeId, origin: "operator", reason: "" });
    await drainStore(cared.world.leading, { header, storeId: lost.storeId, origin: "operator", force: false });
    await assert.rejects(ask(cared.world, lost), {
      code: "OPERATION_REFUSED",
      message: /the operator replaces/,
    });
  });
});
