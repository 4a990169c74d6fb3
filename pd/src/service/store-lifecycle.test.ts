import { strict as assert } from "node:assert";
import { PeerRole } from "@rhea/proto";
import { header, listRequest, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { cancelOperation, listOperations } from "./operations-api.js";
import { cancelDrain, drainStore, removeStore, reportDiskLost } from "./stores-api.js";

async function startCluster(count: number) {
  const { sim, stores } = await VirtualCluster.of(count, { leaderBalanceLimit: 0, regionBalanceLimit: 0 }, 20 * MIB);
  await sim.time.advance(10_000);
  return { sim, stores };
}

/** Brings time to where the step that adds the first peer on a new store is on its way. */
async function addWhileJoining(sim: VirtualCluster): Promise<VirtualStore> {
  const store = await sim.addStore();
  await sim.time.advance(1);
  assert.equal(sim.leading.operations.influence(store.storeId).incoming, 1);
  return store;
}

describe("the lifecycle of a store", () => {
  it("does not end while a step that adds a peer is in progress", async () => {
    const { sim } = await startCluster(2);
    const store = await addWhileJoining(sim);
    await drainStore(sim.leading, storeRequest(store));
    sim.leading.tick();
    await sim.time.settle();
    assert.equal(sim.lifecycleOf(store), "draining");
    await assert.rejects(removeStore(sim.leading, storeRequest(store, true)), /may still be under way/);
  });

  it("does not end while a step of a cancelled operation may still add a peer", async () => {
    const { sim } = await startCluster(2);
    const store = await addWhileJoining(sim);
    await drainStore(sim.leading, storeRequest(store));
    const { operations = [] } = listOperations(sim.leading, listRequest());
    await cancelOperation(sim.leading, { header, operationId: operations[0]!.operationId!, origin: "user" });
    sim.leading.tick();
    await sim.time.settle();
    assert.equal(sim.lifecycleOf(store), "draining");
    await sim.time.advance(60_000);
    assert.equal(sim.lifecycleOf(store), "tombstone");
    assert.equal(sim.peersOn(store.storeId), 0);
  });

  it("does not end by what an earlier PD wrote down: every region must have been reported first", async () => {
    const { sim, stores } = await startCluster(4);
    const [region] = sim.regions.values();
    const draining = stores.find(({ storeId }) => region!.peers.every((peer) => peer.storeId !== storeId))!;
    const key = [...sim.metadata.keys()].find((each) => each.startsWith("region/"))!;
    const before = sim.metadata.get(key)!;
    region!.peers.push({ peerId: 900, storeId: draining.storeId, role: 1 });
    region!.confVer++;
    sim.report(region!);
    await drainStore(sim.leading, storeRequest(draining));
    await sim.time.settle();
    for (const store of stores) sim.kill(store);
    await sim.pd.close();
    sim.metadata.set(key, before); // the change was not durable when PD crashed
    await sim.restartPd();
    sim.leading.tick();
    await sim.time.settle();
    assert.equal(sim.lifecycleOf(draining), "draining");
    await assert.rejects(removeStore(sim.leading, storeRequest(draining)), /1 of 1 regions have not been reported/);
  });

  it("can be ended by force though a region is permanently leaderless, but not where that region has a peer @slow", async () => {
    const { sim, stores } = await startCluster(4);
    const empty = stores.find(({ storeId }) => sim.peersOn(storeId) === 0)!;
    const [left, ...gone] = stores
      .filter((store) => store !== empty)
      .sort((a, b) => sim.leadersOn(a.storeId) - sim.leadersOn(b.storeId));
    for (const store of gone) sim.kill(store);
    await sim.restartPd();
    await sim.time.advance(1_800_000);
    await assert.rejects(removeStore(sim.leading, storeRequest(empty, true)), /1 of 1 regions have not been reported/);
    await sim.time.advance(1000);
    await assert.rejects(removeStore(sim.leading, storeRequest(empty)), /1 of 1 regions have not been reported/);
    await assert.rejects(removeStore(sim.leading, storeRequest(left!, true)), /has peers of 1 regions/);
    await removeStore(sim.leading, storeRequest(empty, true));
    assert.equal(sim.lifecycleOf(empty), "tombstone");
  });

  /** A store whose only peer has left its region, but stays on its disk. */
  async function keepsVote() {
    const { sim, stores } = await startCluster(4);
    const store = stores.find(({ storeId }) => sim.peersOn(storeId) === 1 && sim.leadersOn(storeId) === 0)!;
    store.keepsVotes = true;
    await drainStore(sim.leading, storeRequest(store));
    while (sim.peersOn(store.storeId) > 0) await sim.time.advance(100);
    return { sim, store };
  }

  it("does not end while a removed peer there may still be needed for its vote", async () => {
    const { sim, store } = await keepsVote();
    await sim.time.advance(60_000);
    assert.equal(sim.lifecycleOf(store), "draining");
    await assert.rejects(removeStore(sim.leading, storeRequest(store, true)), /1 removed peer .* vote/);
    store.held.clear();
    await sim.time.advance(1600);
    assert.equal(sim.lifecycleOf(store), "tombstone");
  });

  it("ends anyway when it is dead, which it is not as soon as PD or the store has restarted", async () => {
    const { sim, store } = await keepsVote();
    sim.kill(store);
    await sim.restartPd();
    await sim.time.advance(10_000);
    assert.equal(sim.lifecycleOf(store), "draining");
    await sim.time.advance(11_000);
    assert.equal(sim.lifecycleOf(store), "tombstone");
  });

  it("ends at once when its disk is lost, or by force when it is dead", async () => {
    for (const isLost of [true, false]) {
      const { sim, store } = await keepsVote();
      sim.kill(store);
      const loss = { header, storeId: store.storeId, origin: "user", reason: "burnt" };
      if (isLost) await reportDiskLost(sim.leading, loss);
      await removeStore(sim.leading, storeRequest(store, !isLost));
      assert.equal(sim.lifecycleOf(store), "tombstone");
    }
  });

  it("does not end by what it said before its last peer left", async () => {
    const { sim, stores } = await startCluster(4);
    const { storeId } = stores.find((store) => sim.peersOn(store.storeId) === 0)!;
    assert.equal(sim.leading.storeManager.removalBlocker(storeId), "");
    const [region] = sim.regions.values();
    const { peers } = region!;
    const peerId = await sim.leading.ids.allocate(1);
    for (const changed of [[...peers, { peerId, storeId, role: PeerRole.LEARNER }], peers]) {
      region!.peers = changed;
      region!.confVer++;
      sim.report(region!);
    }
    assert.match(sim.leading.storeManager.removalBlocker(storeId), /since one was removed/);
  });

  it("goes on when its drain was cancelled just before it ended", async () => {
    const { sim, stores } = await startCluster(4);
    const empty = stores.find(({ storeId }) => sim.peersOn(storeId) === 0)!;
    await drainStore(sim.leading, storeRequest(empty));
    const cancelled = cancelDrain(sim.leading, storeRequest(empty));
    sim.leading.tick();
    await cancelled;
    await sim.time.advance(5000);
    assert.equal(sim.lifecycleOf(empty), "up");
    await sim.restartPd();
    assert.equal(sim.lifecycleOf(empty), "up");
  });

  it("keeps a drain that was asked for while the store registered again, over a restart of PD", async () => {
    const { sim, stores } = await startCluster(3);
    const store = stores[2]!;
    const known = sim.leading.cluster.stores.get(store.storeId)!;
    const drained = drainStore(sim.leading, storeRequest(store));
    await sim.leading.storeManager.putStore({ ...known, incarnation: 2, bootNonce: "02" });
    await drained;
    store.incarnation = 2;
    for (const each of stores) sim.kill(each);
    await sim.restartPd();
    assert.equal(sim.lifecycleOf(store), "draining");
  });
});
