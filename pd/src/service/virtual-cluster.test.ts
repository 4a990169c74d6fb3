import { strict as assert } from "node:assert";
import { ClusterConfig, StepKind } from "@rhea/proto";
import { header, listRequest, operationRequest, overWire, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster } from "../testing/virtual-cluster.js";
import { addOperation, cancelOperation, listOperations } from "./operations-api.js";
import { cancelDrain, drainStore, removeStore, reportDiskLost } from "./stores-api.js";

const spread = (counts: number[]) => Math.max(...counts) - Math.min(...counts);

/** A cluster with a store in each of these zones, after two minutes. */
async function startInZones(zones: readonly string[], regions: number): Promise<VirtualCluster> {
  const world = new VirtualCluster();
  for (const zone of zones) {
    const store = await world.addStore({ zone });
    if (world.regions.size === 0) await world.bootstrap(store);
  }
  await world.time.advance(3000);
  await world.presplit(regions, 20 * MIB);
  await world.time.advance(120_000);
  return world;
}

function assertThreeZones(world: VirtualCluster): void {
  for (const { peers } of world.regions.values()) {
    assert.equal(new Set(peers.map((peer) => world.stores.get(peer.storeId)!.labels["zone"])).size, 3);
  }
}

async function assertQuiet(world: VirtualCluster): Promise<void> {
  const before = world.stepCount;
  await world.time.advance(300_000);
  assert.equal(world.stepCount - before, 0, "steps in five quiet minutes");
  assert.equal(world.leading.operations.runningCount, 0);
}

describe("virtual cluster", () => {
  it("brings the first region from one to three voters within two seconds of the third store", async () => {
    const world = new VirtualCluster();
    await world.bootstrap(await world.addStore());
    await world.addStore();
    await world.addStore();
    await world.time.advance(2000);
    assert.ok(world.isHealthy());
    assert.equal(world.stepCount, 4);
  });

  it("spreads peers and leaders over new stores with few moves, and then rests", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 30);
    assert.ok(world.isHealthy());
    assert.ok(spread(stores.map((s) => world.leadersOn(s.storeId))) <= 2);
    const before = world.executed.get(1) ?? 0;
    stores.push(await world.addStore(), await world.addStore());
    await world.time.advance(120_000);
    const peers = stores.map((s) => world.peersOn(s.storeId));
    assert.ok(spread(peers) <= 2, `peers per store: ${peers.join(", ")}`);
    assert.ok(spread(stores.map((s) => world.leadersOn(s.storeId))) <= 2);
    const moves = (world.executed.get(1) ?? 0) - before;
    const least = 2 * Math.floor((30 * 3) / 5);
    assert.ok(moves <= least + 4, `${moves} moves, ${least} would do`);
    await assertQuiet(world);
  });

  it("gives each of two new stores a peer even with four regions", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 4, {}, 1000);
    stores.push(await world.addStore(), await world.addStore());
    await world.time.advance(30_000);
    for (const { storeId } of stores) assert.ok(world.peersOn(storeId) >= 1);
    await assertQuiet(world);
  });

  it("empties a draining store, leaders first, and makes it a tombstone", async () => {
    const { world, stores } = await VirtualCluster.settled(4, 20);
    const leaving = stores[1]!;
    await drainStore(world.leading, storeRequest(leaving));
    await world.time.advance(3000);
    assert.equal(world.leadersOn(leaving.storeId), 0);
    await world.time.advance(60_000);
    assert.equal(world.peersOn(leaving.storeId), 0);
    assert.equal(world.infoOf(leaving).store!.state, 4);
    assert.equal(world.infoOf(leaving).drainedRatio, 1);
    assert.equal(leaving.held.size, 0, "removed peers are destroyed");
    assert.ok(world.isHealthy());
    await assertQuiet(world);
  });

  it("says why a drain cannot make progress, and goes on when a store comes", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 4);
    await drainStore(world.leading, storeRequest(stores[0]!));
    await world.time.advance(30_000);
    assert.match(world.infoOf(stores[0]!).drainBlocked!, /2 other live stores < 3 replicas/);
    await world.addStore();
    await world.time.advance(60_000);
    assert.equal(world.infoOf(stores[0]!).store!.state, 4);
  });

  it("ends a drain half-way when it is cancelled and leaves no extra peer", async () => {
    const { world, stores } = await VirtualCluster.settled(4, 20, { operationLimit: 1, regionBalanceLimit: 0 });
    const leaving = stores[2]!;
    await drainStore(world.leading, storeRequest(leaving));
    const total = world.infoOf(leaving).drainTotal!;
    while (world.peersOn(leaving.storeId) >= total) await world.time.advance(50);
    await cancelDrain(world.leading, storeRequest(leaving));
    const left = world.peersOn(leaving.storeId);
    await world.time.advance(60_000);
    assert.ok(left > 0 && left < total);
    assert.ok(world.peersOn(leaving.storeId) >= left - 1);
    assert.equal(world.infoOf(leaving).store!.state, 0);
    assert.ok(world.isHealthy());
    await assertQuiet(world);
  });

  it("heals a dead store by itself after max_down_time where PD repairs", async () => {
    const { world, stores } = await VirtualCluster.settled(4, 20, { maxDownTimeMs: 60_000 });
    world.kill(stores[0]!);
    await world.time.advance(55_000);
    assert.ok(world.peersOn(stores[0]!.storeId) > 0);
    await world.time.advance(40_000);
    assert.equal(world.peersOn(stores[0]!.storeId), 0);
    assert.ok(world.isHealthy());
    await assertQuiet(world);
  });

  it("leaves a dead store's peers to the operator, whose replace-peer is idempotent", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 4, { repair: "operator", maxDownTimeMs: 60_000 });
    world.kill(stores[0]!);
    const dead = stores[0]!.storeId;
    await reportDiskLost(world.leading, { header, storeId: dead, origin: "operator", reason: "volume gone" });
    const spare = await world.addStore();
    await world.time.advance(120_000);
    assert.equal(world.peersOn(dead), 4);
    assert.equal(world.infoOf(stores[0]!).diskLost, true);
    await assert.rejects(removeStore(world.leading, storeRequest(stores[0]!)), /peers of 4 regions/);
    const replace = { kind: "replace-peer", storeId: spare.storeId, fromStoreId: dead, origin: "operator" };
    const request = (regionId: number) => operationRequest({ ...replace, regionId, reason: `store ${dead} is dead` });
    for (const regionId of world.regions.keys()) {
      const first = await addOperation(world.leading, request(regionId));
      const again = await addOperation(world.leading, request(regionId));
      assert.equal(again.operation!.operationId, first.operation!.operationId);
    }
    await world.time.advance(1);
    await world.restartPd();
    for (const regionId of world.regions.keys()) await addOperation(world.leading, request(regionId));
    await world.time.advance(30_000);
    assert.equal(world.peersOn(dead), 0);
    assert.ok(world.isHealthy());
    for (const regionId of world.regions.keys()) {
      const done = await addOperation(world.leading, request(regionId));
      assert.equal(done.alreadyDone, true);
    }
    const { operations } = listOperations(world.leading, listRequest(true));
    const replacing = operations!.filter((o) => o.kind === "replace-peer" && o.state === "succeeded");
    assert.ok(replacing.length >= 4 && replacing.every((o) => o.origin === "operator"));
    await removeStore(world.leading, storeRequest(stores[0]!));
    assert.equal(world.infoOf(stores[0]!).store!.state, 4);
    await assertQuiet(world);
  });

  it("destroys the peers of a store that was cut off while they were replaced", async () => {
    const { world, stores } = await VirtualCluster.settled(4, 8, { maxDownTimeMs: 30_000 });
    world.kill(stores[0]!);
    await world.time.advance(90_000);
    assert.ok(stores[0]!.held.size > 0);
    await world.restart(stores[0]!);
    await world.time.advance(65_000);
    for (const regionId of stores[0]!.held.keys()) {
      assert.ok(world.regions.get(regionId)!.peers.some((peer) => peer.storeId === stores[0]!.storeId));
    }
    assert.ok(world.isHealthy());
  });

  it("rebuilds a broken peer of a live store under a new peer id", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 2);
    const [region] = world.regions.values();
    const peer = region!.peers.find((p) => p.peerId !== region!.leaderPeerId)!;
    stores.find((s) => s.storeId === peer.storeId)!.faults = [
      { regionId: region!.regionId, peerId: peer.peerId, code: "CORRUPTION", message: "flipped bit" },
    ];
    await world.time.advance(10_000);
    assert.ok(!region!.peers.some((p) => p.peerId === peer.peerId));
    assert.ok(region!.peers.some((p) => p.storeId === peer.storeId));
    assert.ok(world.isHealthy());
    await assertQuiet(world);
  });

  it("splits what is too large, at once, and balances the pieces", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 1, {}, 0);
    const [region] = world.regions.values();
    region!.size = 700 * MIB;
    world.report(region!);
    await world.time.advance(300_000);
    assert.ok([...world.regions.values()].every((r) => r.size <= 96 * MIB));
    assert.deepEqual([world.regions.size, world.executed.get(StepKind.SPLIT)], [10, 1]);
    assert.ok(spread(stores.map((s) => world.leadersOn(s.storeId))) <= 1);
    await assertQuiet(world);
  });

  it("keeps replicas of a region in different zones", async () => {
    const world = await startInZones(["a", "a", "b", "b", "c", "c"], 18);
    assertThreeZones(world);
    await assertQuiet(world);
  });

  it("looks less and less often for a better balance where zones of different sizes allow none", async () => {
    const world = await startInZones(["a", "a", "b", "c"], 60);
    const { regions } = world.leading.cluster;
    const get = regions.get.bind(regions);
    let looks = 0;
    regions.get = (regionId) => {
      looks++;
      return get(regionId);
    };
    await world.time.advance(60_000);
    assert.ok(looks < 5000, `${looks} looks at ${world.regions.size} regions in a minute of rest`);
  });

  it("moves peers to better places when stores in other zones come, one gain at a time, and then rests", async () => {
    const world = new VirtualCluster();
    await world.bootstrap(await world.addStore({ zone: "a", host: "1" }));
    await world.addStore({ zone: "a", host: "2" });
    await world.addStore({ zone: "a", host: "3" });
    await world.time.advance(3000);
    await world.presplit(9, MIB);
    await world.time.advance(10_000);
    await world.addStore({ zone: "b", host: "4" });
    await world.addStore({ zone: "c", host: "5" });
    const before = world.executed.get(1) ?? 0;
    await world.time.advance(120_000);
    assertThreeZones(world);
    // Two peers of each region had to move.
    assert.ok((world.executed.get(1) ?? 0) - before <= 9 * 2 + 6, `${world.executed.get(1)} moves`);
    assert.ok(world.isHealthy());
    await assertQuiet(world);
  });

  it("adds and removes voters when the wanted number changes", async () => {
    const { world } = await VirtualCluster.settled(5, 6);
    for (const replicas of [5, 1, 3]) {
      await world.leading.config.update(overWire(ClusterConfig, { replicas }));
      await world.time.advance(120_000);
      assert.ok(world.isHealthy(replicas), `${replicas} replicas`);
    }
    await assertQuiet(world);
  });

  it("loses no change of the settings when two come at once", async () => {
    const { world } = await VirtualCluster.settled(3, 1);
    const { leading } = world;
    const changes = [{ operationLimit: 7 }, { maxDownTimeMs: 700_000 }].map((one) => overWire(ClusterConfig, one));
    await Promise.all(changes.map((change) => leading.config.update(change)));
    const { operationLimit, maxDownTimeMs } = leading.cluster.settings;
    assert.deepEqual([operationLimit, maxDownTimeMs], [7, 700_000]);
  });

  it("calls no store disconnected that is only at rest, whatever somebody sets or an earlier version has written down", async () => {
    const { world } = await VirtualCluster.settled(1, 1, {}, 0);
    const tooShort = overWire(ClusterConfig, { disconnectedAfterMs: 5_000 });
    await assert.rejects(world.leading.config.update(tooShort), /disconnectedAfterMs is 5000, allowed: at least 6000/);
    world.metadata.set("config", ClusterConfig.encode({ disconnectedAfterMs: 1_000, maxDownTimeMs: 2_000 }).finish());
    await world.restartPd();
    const { disconnectedAfterMs, maxDownTimeMs } = world.leading.cluster.settings;
    assert.deepEqual([disconnectedAfterMs, maxDownTimeMs], [6_000, 6_000]);
  });

  it("takes no number that it could not read back, and leads whatever is written down", async () => {
    const { world } = await VirtualCluster.settled(1, 1, {}, 0);
    const wrapped = overWire(ClusterConfig, { maxDownTimeMs: -1 });
    await assert.rejects(
      world.leading.config.update(wrapped),
      /maxDownTimeMs is \d+, allowed: a whole number from 1000 to/,
    );
    const { regionMaxBytes } = world.leading.cluster.settings;
    const written = { regionMaxBytes: 0, maxDownTimeMs: 0, disconnectedAfterMs: 9_000_000 };
    world.metadata.set("config", ClusterConfig.encode(written).finish());
    await world.restartPd();
    const { settings } = world.leading.cluster;
    assert.deepEqual([settings.regionMaxBytes, settings.maxDownTimeMs], [regionMaxBytes, 9_000_000]);
  });

  it("has cancelled an operation for good when it says so, also for its next leader", async () => {
    const { world } = await VirtualCluster.settled(4, 1);
    const [region] = world.regions.values();
    const spare = [...world.stores.keys()].find((storeId) => region!.peers.every((peer) => peer.storeId !== storeId))!;
    const request = operationRequest({ kind: "add-peer", regionId: region!.regionId, storeId: spare });
    const { operation } = await addOperation(world.leading, request);
    await cancelOperation(world.leading, { header, operationId: operation!.operationId!, origin: "user" });
    assert.equal(world.leading.writeBehind.pending, 0);
    await world.restartPd();
    assert.deepEqual(listOperations(world.leading, listRequest()).operations, []);
  });

  it("knows everything again after a restart of PD", async () => {
    const { world, stores } = await VirtualCluster.settled(4, 12, { operationLimit: 1 });
    await drainStore(world.leading, storeRequest(stores[3]!));
    await world.time.advance(500);
    await world.restartPd();
    assert.equal(world.leading.cluster.regions.size, 12);
    assert.equal(world.infoOf(stores[3]!).store!.state, 3);
    await world.time.advance(120_000);
    assert.equal(world.infoOf(stores[3]!).store!.state, 4);
    assert.ok(world.isHealthy());
  });
});
