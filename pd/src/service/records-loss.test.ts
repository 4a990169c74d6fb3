import assert from "node:assert/strict";
import { ClusterConfig, RebuildRecordsRequest, type RebuildRecordsRequestInit } from "@rhea/proto";
import { header, operationRequest, overWire, storeRequest } from "../testing/requests.js";
import { sampleIdentity } from "../testing/samples.js";
import { VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { allocId, bootstrap, setClusterConfig } from "./cluster-api.js";
import { addOperation } from "./operations-api.js";
import { rebuildRecords } from "./rebuild-api.js";
import { drainStore, removeStore } from "./stores-api.js";

const ask = (more: RebuildRecordsRequestInit = {}) =>
  overWire(RebuildRecordsRequest, { header, origin: "user", ...more });

const identityOf = (storeId: number, uuid: string) => sampleIdentity(storeId, { uuid, bootNonce: "01" });

/** A store that never was in the cluster. */
const newcomerOf = (storeId: number) => ({ ...identityOf(storeId, "ff"), name: "new", address: "new:1" });

/** A store begins a cluster with a region that has the next two ids. */
function begin({ leading }: VirtualCluster, { storeId }: { readonly storeId: number }, isNew = true) {
  const region = {
    regionId: storeId + 1,
    startKey: Buffer.alloc(0),
    endKey: Buffer.alloc(0),
    epoch: { confVer: 1, version: 1 },
    peers: [{ peerId: storeId + 2, storeId, role: 0 as const }],
  };
  return bootstrap(leading, { header, store: null, region, isNew }, 0);
}

/** PD loses its records while only these stores are there to be asked. */
async function wipe(world: VirtualCluster, heard: readonly VirtualStore[]): Promise<void> {
  for (const store of world.stores.values()) store.isAlive = heard.includes(store);
  await world.wipePd();
}

async function rebuild(world: VirtualCluster, how: RebuildRecordsRequestInit = {}): Promise<void> {
  await rebuildRecords(world.leading, ask(how));
  await world.reconnect();
}

const destroyed = (stores: readonly VirtualStore[]) =>
  stores.flatMap(({ received }) => received.flatMap((m) => m.destroy));

describe("PD that lost its records", () => {
  it("does nothing until they are rebuilt, also after restarts, and then knows and does everything again", async () => {
    const { world, stores } = await VirtualCluster.settled(4, 8);
    const before = [...world.regions.keys()].sort();
    for (const store of stores) store.received.length = 0;
    await world.wipePd();
    await world.reconnect();
    for (let round = 0; round < 2; round++) {
      assert.equal(world.leading.loss.isOpen, true);
      const steps = world.stepCount;
      await world.time.advance(120_000);
      assert.equal(world.stepCount, steps);
      await world.restartPd();
    }
    assert.deepEqual(destroyed(stores), []);

    const { survey } = await rebuildRecords(world.leading, ask({ preview: true }));
    assert.deepEqual([survey?.regionCount, survey?.gaps, survey?.conflicts], [8, [], []]);
    assert.equal(world.leading.loss.isOpen, true);
    const both = await Promise.all([rebuildRecords(world.leading, ask()), rebuildRecords(world.leading, ask())]);
    assert.equal(both.length, 2);
    await world.reconnect();
    assert.deepEqual(
      [...before],
      world.leading.cluster.regions
        .scan("", "", 99)
        .map(({ regionId }) => regionId)
        .sort(),
    );
    await assert.rejects(rebuildRecords(world.leading, ask()), /PD has its records \(4 stores and 8 regions\)/);
    assert.equal((await rebuildRecords(world.leading, ask({ since: survey?.loss?.since ?? 0 }))).alreadyDone, true);

    await world.time.advance(2000);
    assert.equal(world.leading.loss.holdsScheduling, false);
    const highest = Math.max(
      ...before,
      ...[...world.regions.values()].flatMap(({ peers }) => peers.map((p) => p.peerId)),
    );
    assert.ok((await allocId(world.leading, { header, count: 1 })).firstId! > highest + 100_000);
    stores.push(await world.addStore());
    await world.time.advance(120_000);
    assert.ok(world.peersOn(stores[4]!.storeId) >= 3);
    assert.ok(world.isHealthy());
  });

  it("schedules nothing before every range has been reported, and takes in a store that comes later", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 6);
    const [away, ...others] = stores;
    await wipe(world, others); // the regions that `away` led have not elected anybody yet
    await assert.rejects(rebuildRecords(world.leading, ask()), /key ranges have no leader, silent stores/);
    await rebuild(world, { incomplete: true });
    await world.time.advance(60_000);
    assert.equal(world.leading.loss.holdsScheduling, true);
    const split = operationRequest({ kind: "split", regionId: [...world.regions.keys()][0]! });
    await assert.rejects(addOperation(world.leading, split), {
      code: "OPERATION_REFUSED",
      message: /not been reported/,
    });
    await world.restart(away!);
    await world.time.advance(40_000);
    assert.equal(world.leading.loss.holdsScheduling, false);
    assert.equal(world.leading.cluster.regions.size, 6);
    assert.ok(world.isHealthy());
  });

  it("replaces a store whose process had begun anew under another id just before", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 4);
    const older = stores[0]!;
    world.kill(older);
    const anew = await world.addStore();
    anew.name = `s${older.storeId}`;
    await world.time.advance(5000);
    await world.wipePd();
    await rebuild(world, { incomplete: true });
    await world.time.advance(60_000);
    assert.equal(world.peersOn(anew.storeId), 4);
    assert.equal(world.lifecycleOf(older), "tombstone");
  });

  it("repairs what is left though ranges are lost for good", async () => {
    const { world, stores } = await VirtualCluster.settled(5, 12, { maxDownTimeMs: 60_000 });
    for (const store of stores.slice(0, 2)) world.kill(store);
    await world.time.advance(5000);
    await world.wipePd();
    await rebuildRecords(world.leading, ask({ incomplete: true }));
    await world.reconnect();
    const live = new Set(stores.slice(2).map(({ storeId }) => storeId));
    const liveVoters = ({ peers }: { peers: readonly { storeId: number }[] }) =>
      peers.filter(({ storeId }) => live.has(storeId)).length;
    const all = [...world.regions.values()];
    const repairable = all.filter((region) => liveVoters(region) >= 2);
    assert.ok(repairable.length > 0 && repairable.length < all.length);
    const steps = world.stepCount;
    await world.time.advance(59_000);
    assert.equal(world.stepCount, steps);
    await world.time.advance(120_000);
    assert.deepEqual(new Set(repairable.map(liveVoters)), new Set([3]));
    assert.equal(world.leading.loss.state?.whole, false);
  });

  it("lets empty stores go though ranges are lost for good, but none with a peer of what is lost", async () => {
    const { world, stores } = await VirtualCluster.settled(5, 12, { maxDownTimeMs: 60_000 });
    for (const store of stores.slice(0, 2)) world.kill(store);
    await world.time.advance(5000);
    await world.wipePd();
    await rebuild(world, { incomplete: true });
    const [drained, removed, last] = [await world.addStore(), await world.addStore(), await world.addStore()];
    const keeping = await world.addStore();
    last.held.set(999, new Set([9990])); // nobody else has it any more
    keeping.keepsData = true; // of a peer that was moved away, and is lost there
    for (const store of [drained, last, keeping]) await drainStore(world.leading, storeRequest(store, true));
    await world.time.advance(59_000);
    await assert.rejects(removeStore(world.leading, storeRequest(removed, true)), /no leader has reported the range/);
    await world.time.advance(1_100);
    await removeStore(world.leading, storeRequest(removed, true));
    await assert.rejects(removeStore(world.leading, storeRequest(last, true)), /no leader has reported the range/);
    await world.time.advance(1000);
    assert.deepEqual(
      [drained, removed, last, keeping].map((store) => world.lifecycleOf(store)),
      ["tombstone", "tombstone", "draining", "draining"],
    );
  });

  it("knows that the cluster has begun though no region has a leader: stores may wait for its word to serve at all", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 1);
    const waiting = stores.filter(({ storeId }) => world.leadersOn(storeId) === 0);
    await wipe(world, waiting);
    await rebuild(world, { incomplete: true });
    await world.time.advance(1000);
    assert.deepEqual(
      [world.leading.isBootstrapped, world.leading.loss.isOpen, world.leading.loss.holdsScheduling],
      [true, false, true],
    );
  });

  it("buries no store, drained or removed by force, while no region has been reported", async () => {
    const { world, stores } = await VirtualCluster.settled(4, 1);
    const waiting = stores.filter(({ storeId }) => world.leadersOn(storeId) === 0 && world.peersOn(storeId) > 0);
    await wipe(world, waiting);
    await rebuild(world, { incomplete: true });
    const [drained, removed] = waiting.map(({ storeId }) => ({ header, storeId, force: true, origin: "operator" }));
    await drainStore(world.leading, drained!);
    await assert.rejects(removeStore(world.leading, removed!), /no region has been reported yet/);
    await world.time.advance(5000);
    assert.deepEqual(
      waiting.map((store) => world.lifecycleOf(store)),
      ["draining", "up"],
    );
  });

  it("is found out though a new store was first and began a new cluster", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 4);
    await wipe(world, []);
    const newcomer = newcomerOf(await world.leading.ids.allocate(3));
    await world.leading.storeManager.putStore(newcomer);
    await assert.rejects(begin(world, newcomer, false), /newer version/);
    assert.equal((await begin(world, newcomer)).won, true);
    for (const store of stores) store.isAlive = true;
    await world.reconnect();
    assert.equal(world.leading.loss.isOpen, true);
    assert.match(world.leading.loss.state?.evidence ?? "", /holds data, and PD has never known it/);
  });

  it("are not those of a cluster that begins after nobody with data was there to be asked", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 4);
    await wipe(world, []);
    await world.leading.loss.declare("started anew");
    await world.time.settle();
    await rebuildRecords(world.leading, ask({ incomplete: true }));
    await world.time.settle();
    const newcomer = newcomerOf(2);
    assert.equal(await world.leading.ids.allocate(100), newcomer.storeId);
    await world.leading.storeManager.putStore(newcomer);
    assert.equal((await begin(world, newcomer)).won, true);
    await assert.rejects(world.leading.storeManager.putStore(identityOf(stores[1]!.storeId, "02"), true), {
      code: "PD_RECORDS_LOST",
    });
  });

  it("shows by the first report that its records are an old copy, before it gives out an id twice", async () => {
    const { world } = await VirtualCluster.settled(3, 4);
    const copy = new Map(world.metadata);
    await world.leading.ids.allocate(5000);
    const late = await world.addStore();
    await world.time.advance(120_000);
    assert.ok(world.peersOn(late.storeId) > 0);
    const steps = world.stepCount;
    await world.wipePd(copy);
    assert.match(world.leading.loss.state?.evidence ?? "", /reports peer \d+ of region/);
    await world.reconnect();
    await world.time.advance(60_000);
    assert.deepEqual([world.leading.loss.isOpen, world.stepCount], [true, steps]);
    await rebuild(world);
    await world.time.advance(60_000);
    assert.ok(world.isHealthy());
  });

  it("shows an old copy also where no id is above those set aside: a region has a peer on a store that PD never knew", async () => {
    const { world } = await VirtualCluster.settled(3, 4);
    await world.leading.ids.allocate(1); // what follows comes from the block of ids that is set aside by now
    const copy = new Map(world.metadata);
    const late = await world.addStore();
    await world.time.advance(120_000);
    assert.ok(world.peersOn(late.storeId) > 0);
    const steps = world.stepCount;
    await world.wipePd(copy);
    await world.reconnect();
    await world.time.advance(60_000);
    assert.match(world.leading.loss.state?.evidence ?? "", /on store \d+, and PD has never known that store/);
    assert.deepEqual([world.leading.loss.isOpen, world.stepCount], [true, steps]);
    await rebuild(world);
    await world.time.advance(60_000);
    assert.ok(world.isHealthy());
  });

  it("refuses a store from then on that belonged to the cluster of a PD that knew nothing", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 4);
    await wipe(world, []);
    await world.leading.ids.allocate(100);
    const newcomer = newcomerOf(90);
    await world.leading.storeManager.putStore(newcomer);
    for (const store of stores) store.isAlive = true;
    await world.reconnect();
    await rebuild(world);
    await assert.rejects(world.leading.storeManager.putStore(newcomer, true), /removed from the cluster for good/);
    assert.equal(world.leading.cluster.regions.size, 4);
  });

  it("takes no replica away because the wish for more of them was lost with the records", async () => {
    const { world } = await VirtualCluster.settled(5, 4);
    await setClusterConfig(world.leading, { header, config: overWire(ClusterConfig, { replicas: 5 }) });
    await world.time.advance(120_000);
    assert.ok(world.isHealthy(5));
    await world.wipePd();
    await world.reconnect();
    await rebuild(world);
    await world.time.advance(60_000);
    assert.ok(world.isHealthy(5));
  });

  it("is not what a new cluster, a restarted PD or one store of another cluster look like", async () => {
    const { world, stores } = await VirtualCluster.settled(3, 4);
    await world.restartPd();
    assert.equal(world.leading.loss.state, undefined);
    const known = world.leading.cluster.stores.get(stores[0]!.storeId)!;
    const stranger = { ...known, storeId: 77, uuid: "ee", name: "other", address: "other:1" };
    await assert.rejects(world.leading.storeManager.putStore(stranger, true), /belongs to another cluster/);
    await assert.rejects(world.leading.storeManager.putStore(stranger, true), /belongs to another cluster/);
    assert.equal(world.leading.loss.state, undefined);
  });
});
