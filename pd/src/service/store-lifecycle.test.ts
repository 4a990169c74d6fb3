import { strict as assert } from "node:assert";
import { PeerRole } from "@rhea/proto";
import { header, listRequest, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { cancelOperation, listOperations } from "./operations-api.js";
import { cancelDrain, drainStore, removeStore, reportDiskLost } from "./stores-api.js";

async function startCluster(count: number) {
  const { world, stores } = await VirtualCluster.of(count, { leaderBalanceLimit: 0, regionBalanceLimit: 0 }, 20 * MIB);
  await world.time.advance(10_000);
  return { world, stores };
}

/** Brings time to where the step that adds the first peer on a new store is on its way. */
async function addWhileJoining(world: VirtualCluster): Promise<VirtualStore> {
  const store = await world.addStore();
  await world.time.advance(1);
  assert.equal(world.leading.operations.influence(store.storeId).incoming, 1);
  return store;
}

describe("the life of a store", () => {
  it("does not end while a step that adds a peer is under way", async () => {
    const { world } = await startCluster(2);
    const store = await addWhileJoining(world);
    await drainStore(world.leading, storeRequest(store));
    world.leading.tick();
    await world.time.settle();
    assert.equal(world.lifecycleOf(store), "draining");
    await assert.rejects(removeStore(world.leading, storeRequest(store, true)), /may still be under way/);
  });

  it("does not end while a step of a cancelled operation may still add a peer", async () => {
    const { world } = await startCluster(2);
    const store = await addWhileJoining(world);
    await drainStore(world.leading, storeRequest(store));
    const { operations = [] } = listOperations(world.leading, listRequest());
    await cancelOperation(world.leading, { header, operationId: operations[0]!.operationId!, origin: "user" });
    world.leading.tick();
    await world.time.settle();
    assert.equal(world.lifecycleOf(store), "draining");
    await world.time.advance(60_000);
    assert.equal(world.lifecycleOf(store), "tombstone");
    assert.equal(world.peersOn(store.storeId), 0);
  });

  it("does not end by what an earlier PD wrote down: every region must have been reported first", async () => {
    const { world, stores } = await startCluster(4);
    const [region] = world.regions.values();
    const draining = stores.find(({ storeId }) => region!.peers.every((peer) => peer.storeId !== storeId))!;
    const key = [...world.metadata.keys()].find((each) => each.startsWith("region/"))!;
    const before = world.metadata.get(key)!;
    region!.peers.push({ peerId: 900, storeId: draining.storeId, role: 1 });
    region!.confVer++;
    world.report(region!);
    await drainStore(world.leading, storeRequest(draining));
    await world.time.settle();
    for (const store of stores) world.kill(store);
    await world.pd.close();
    world.metadata.set(key, before); // the change was not durable when PD crashed
    await world.restartPd();
    world.leading.tick();
    await world.time.settle();
    assert.equal(world.lifecycleOf(draining), "draining");
    await assert.rejects(removeStore(world.leading, storeRequest(draining)), /1 of 1 regions have not been reported/);
  });

  it("can be ended by force though a region has no leader for good, but not where that region has a peer", async () => {
    const { world, stores } = await startCluster(4);
    const empty = stores.find(({ storeId }) => world.peersOn(storeId) === 0)!;
    const [left, ...gone] = stores
      .filter((store) => store !== empty)
      .sort((a, b) => world.leadersOn(a.storeId) - world.leadersOn(b.storeId));
    for (const store of gone) world.kill(store);
    await world.restartPd();
    await world.time.advance(1_800_000);
    await assert.rejects(
      removeStore(world.leading, storeRequest(empty, true)),
      /1 of 1 regions have not been reported/,
    );
    await world.time.advance(1000);
    await assert.rejects(removeStore(world.leading, storeRequest(empty)), /1 of 1 regions have not been reported/);
    await assert.rejects(removeStore(world.leading, storeRequest(left!, true)), /has peers of 1 regions/);
    await removeStore(world.leading, storeRequest(empty, true));
    assert.equal(world.lifecycleOf(empty), "tombstone");
  });

  /** A store whose only peer has left its region, but stays on its disk. */
  async function keepsVote() {
    const { world, stores } = await startCluster(4);
    const store = stores.find(({ storeId }) => world.peersOn(storeId) === 1 && world.leadersOn(storeId) === 0)!;
    store.keepsVotes = true;
    await drainStore(world.leading, storeRequest(store));
    while (world.peersOn(store.storeId) > 0) await world.time.advance(100);
    return { world, store };
  }

  it("does not end while a removed peer there may still be needed for its vote", async () => {
    const { world, store } = await keepsVote();
    await world.time.advance(60_000);
    assert.equal(world.lifecycleOf(store), "draining");
    await assert.rejects(removeStore(world.leading, storeRequest(store, true)), /1 removed peer .* vote/);
    store.held.clear();
    await world.time.advance(1600);
    assert.equal(world.lifecycleOf(store), "tombstone");
  });

  it("ends all the same when it is dead, which it is not as soon as PD or the store has restarted", async () => {
    const { world, store } = await keepsVote();
    world.kill(store);
    await world.restartPd();
    await world.time.advance(10_000);
    assert.equal(world.lifecycleOf(store), "draining");
    await world.time.advance(11_000);
    assert.equal(world.lifecycleOf(store), "tombstone");
  });

  it("ends at once when its disk is lost, or by force when it is dead", async () => {
    for (const isLost of [true, false]) {
      const { world, store } = await keepsVote();
      world.kill(store);
      const loss = { header, storeId: store.storeId, origin: "user", reason: "burnt" };
      if (isLost) await reportDiskLost(world.leading, loss);
      await removeStore(world.leading, storeRequest(store, !isLost));
      assert.equal(world.lifecycleOf(store), "tombstone");
    }
  });

  it("ends as ever where its version does not count its peers", async () => {
    const { world, stores } = await startCluster(4);
    for (const store of stores) store.countsPeers = false;
    await world.time.advance(1000);
    const store = stores.find(({ storeId }) => world.peersOn(storeId) === 1 && world.leadersOn(storeId) === 0)!;
    store.keepsVotes = true;
    await drainStore(world.leading, storeRequest(store));
    await world.time.advance(10_000);
    assert.equal(world.lifecycleOf(store), "tombstone");
  });

  it("does not end by what it said before its last peer left", async () => {
    const { world, stores } = await startCluster(4);
    const { storeId } = stores.find((store) => world.peersOn(store.storeId) === 0)!;
    assert.equal(world.leading.storeManager.doubtOfEmptiness(storeId), "");
    const [region] = world.regions.values();
    const { peers } = region!;
    const peerId = await world.leading.ids.allocate(1);
    for (const changed of [[...peers, { peerId, storeId, role: PeerRole.LEARNER }], peers]) {
      region!.peers = changed;
      region!.confVer++;
      world.report(region!);
    }
    assert.match(world.leading.storeManager.doubtOfEmptiness(storeId), /since one was removed/);
  });

  it("goes on when its drain was cancelled just before it ended", async () => {
    const { world, stores } = await startCluster(4);
    const empty = stores.find(({ storeId }) => world.peersOn(storeId) === 0)!;
    await drainStore(world.leading, storeRequest(empty));
    const cancelled = cancelDrain(world.leading, storeRequest(empty));
    world.leading.tick();
    await cancelled;
    await world.time.advance(5000);
    assert.equal(world.lifecycleOf(empty), "up");
    await world.restartPd();
    assert.equal(world.lifecycleOf(empty), "up");
  });

  it("keeps a drain that was asked for while the store registered anew, over a restart of PD", async () => {
    const { world, stores } = await startCluster(3);
    const store = stores[2]!;
    const known = world.leading.cluster.stores.get(store.storeId)!;
    const drained = drainStore(world.leading, storeRequest(store));
    await world.leading.storeManager.putStore({ ...known, incarnation: 2, bootNonce: "02" });
    await drained;
    store.incarnation = 2;
    for (const each of stores) world.kill(each);
    await world.restartPd();
    assert.equal(world.lifecycleOf(store), "draining");
  });
});
