import assert from "node:assert/strict";
import {
  AnnounceStoreRequest,
  RebuildRecordsRequest,
  SetClusterConfigRequest,
  type RebuildRecordsRequestInit,
} from "@rhea/proto";
import { header, operationRequest, overWire, storeRequest } from "../testing/requests.js";
import { sampleIdentity } from "../testing/samples.js";
import { VirtualCluster, type VirtualStore } from "../testing/virtual-cluster.js";
import { allocId, bootstrap, setClusterConfig } from "./cluster-api.js";
import { addOperation } from "./operations-api.js";
import { rebuildRecords } from "./rebuild-api.js";
import { announceStore } from "./recovery-api.js";
import { drainStore, removeStore } from "./stores-api.js";

const ask = (more: RebuildRecordsRequestInit = {}) =>
  overWire(RebuildRecordsRequest, { header, origin: "user", ...more });

const identityOf = (storeId: number, uuid: string) => sampleIdentity(storeId, { uuid, bootNonce: "01" });

/** A store that never was in the cluster. */
const newcomerOf = (storeId: number) => ({ ...identityOf(storeId, "ff"), name: "new", address: "new:1" });

/** A store begins a cluster with a region that has the next two ids. */
function begin({ leading }: VirtualCluster, { storeId }: { readonly storeId: number }) {
  const region = {
    regionId: storeId + 1,
    startKey: Buffer.alloc(0),
    endKey: Buffer.alloc(0),
    epoch: { confVer: 1, version: 1 },
    peers: [{ peerId: storeId + 2, storeId, role: 0 as const }],
  };
  return bootstrap(leading, { header, store: null, region, isNew: false }, 0);
}

/** PD loses its records while only these stores are there to be asked. */
async function wipe(sim: VirtualCluster, heard: readonly VirtualStore[]): Promise<void> {
  for (const store of sim.stores.values()) store.isAlive = heard.includes(store);
  await sim.wipePd();
}

async function rebuild(sim: VirtualCluster, how: RebuildRecordsRequestInit = {}): Promise<void> {
  await rebuildRecords(sim.leading, ask(how));
  await sim.reconnect();
}

const destroyed = (stores: readonly VirtualStore[]) =>
  stores.flatMap(({ received }) => received.flatMap((m) => m.destroy));

describe("PD that lost its records", () => {
  it("notices that from a store that only announces itself", async () => {
    const { sim } = await VirtualCluster.settled(3, 1);
    await wipe(sim, []);
    assert.equal(sim.leading.loss.isLost, false);
    const store = { ...sampleIdentity(2), uuid: Buffer.of(2), bootNonce: Buffer.of(1) };
    const announce = () => announceStore(sim.leading, overWire(AnnounceStoreRequest, { header, store }));
    await assert.rejects(announce(), { code: "PD_RECORDS_LOST" });
    await sim.reconnect();
    await announce();
    assert.deepEqual([sim.leading.loss.isLost, ...sim.leading.loss.announced.keys()], [true, 2]);
  });

  it("does nothing until they are rebuilt, also after restarts, and then knows and does everything again @slow", async () => {
    const { sim, stores } = await VirtualCluster.settled(4, 8);
    const before = [...sim.regions.keys()].sort();
    for (const store of stores) store.received.length = 0;
    await sim.wipePd();
    await sim.reconnect();
    for (let round = 0; round < 2; round++) {
      assert.equal(sim.leading.loss.isLost, true);
      const steps = sim.stepCount;
      await sim.time.advance(120_000);
      assert.equal(sim.stepCount, steps);
      await sim.restartPd();
    }
    assert.deepEqual(destroyed(stores), []);

    const { survey } = await rebuildRecords(sim.leading, ask({ preview: true }));
    assert.deepEqual([survey?.regionCount, survey?.gaps, survey?.conflicts], [8, [], []]);
    assert.equal(sim.leading.loss.isLost, true);
    const both = await Promise.all([rebuildRecords(sim.leading, ask()), rebuildRecords(sim.leading, ask())]);
    assert.equal(both.length, 2);
    await sim.reconnect();
    assert.deepEqual(
      [...before],
      sim.leading.cluster.regions
        .scan("", "", 99)
        .map(({ regionId }) => regionId)
        .sort(),
    );
    await assert.rejects(rebuildRecords(sim.leading, ask()), /PD has its records \(4 stores and 8 regions\)/);
    assert.equal((await rebuildRecords(sim.leading, ask({ since: survey?.loss?.since ?? 0 }))).alreadyDone, true);

    await sim.time.advance(2000);
    assert.equal(sim.leading.loss.blocksScheduling, false);
    const highest = Math.max(
      ...before,
      ...[...sim.regions.values()].flatMap(({ peers }) => peers.map((p) => p.peerId)),
    );
    assert.ok((await allocId(sim.leading, { header, count: 1 })).firstId! > highest + 100_000);
    stores.push(await sim.addStore());
    await sim.time.advance(120_000);
    assert.ok(sim.peersOn(stores[4]!.storeId) >= 3);
    assert.ok(sim.isHealthy());
  });

  it("schedules nothing before every range has been reported, and takes in a store that comes later", async () => {
    const { sim, stores } = await VirtualCluster.settled(3, 6);
    const [away, ...others] = stores;
    await wipe(sim, others); // the regions that `away` led have not elected anybody yet
    await assert.rejects(rebuildRecords(sim.leading, ask()), /key ranges have no leader, silent stores/);
    await rebuild(sim, { incomplete: true });
    await sim.time.advance(60_000);
    assert.equal(sim.leading.loss.blocksScheduling, true);
    const split = operationRequest({ kind: "split", regionId: [...sim.regions.keys()][0]! });
    await assert.rejects(addOperation(sim.leading, split), {
      code: "OPERATION_REFUSED",
      message: /not been reported/,
    });
    await sim.restart(away!);
    await sim.time.advance(40_000);
    assert.equal(sim.leading.loss.blocksScheduling, false);
    assert.equal(sim.leading.cluster.regions.size, 6);
    assert.ok(sim.isHealthy());
  });

  it("replaces a store whose process had reinitialized under another id just before @slow", async () => {
    const { sim, stores } = await VirtualCluster.settled(3, 4);
    const older = stores[0]!;
    sim.kill(older);
    const anew = await sim.addStore();
    anew.name = `s${older.storeId}`;
    await sim.time.advance(5000);
    await sim.wipePd();
    await rebuild(sim, { incomplete: true });
    await sim.time.advance(60_000);
    assert.equal(sim.peersOn(anew.storeId), 4);
    assert.equal(sim.lifecycleOf(older), "tombstone");
  });

  it("repairs what is left though ranges are lost permanently @slow", async () => {
    const { sim, stores } = await VirtualCluster.settled(5, 12, { maxDownTimeMs: 60_000 });
    for (const store of stores.slice(0, 2)) sim.kill(store);
    await sim.time.advance(5000);
    await sim.wipePd();
    await rebuildRecords(sim.leading, ask({ incomplete: true }));
    await sim.reconnect();
    const live = new Set(stores.slice(2).map(({ storeId }) => storeId));
    const liveVoters = ({ peers }: { peers: readonly { storeId: number }[] }) =>
      peers.filter(({ storeId }) => live.has(storeId)).length;
    const all = [...sim.regions.values()];
    const repairable = all.filter((region) => liveVoters(region) >= 2);
    assert.ok(repairable.length > 0 && repairable.length < all.length);
    const steps = sim.stepCount;
    await sim.time.advance(59_000);
    assert.equal(sim.stepCount, steps);
    await sim.time.advance(120_000);
    assert.deepEqual(new Set(repairable.map(liveVoters)), new Set([3]));
    assert.equal(sim.leading.loss.state?.whole, false);
  });

  it("lets empty stores go though ranges are lost permanently, but none with a peer of what is lost @slow", async () => {
    const { sim, stores } = await VirtualCluster.settled(5, 12, { maxDownTimeMs: 60_000 });
    for (const store of stores.slice(0, 2)) sim.kill(store);
    await sim.time.advance(5000);
    await sim.wipePd();
    await rebuild(sim, { incomplete: true });
    const [drained, removed, last] = [await sim.addStore(), await sim.addStore(), await sim.addStore()];
    const keeping = await sim.addStore();
    last.held.set(999, new Set([9990])); // nobody else has it any more
    keeping.keepsData = true; // of a peer that was moved away, and is lost there
    for (const store of [drained, last, keeping]) await drainStore(sim.leading, storeRequest(store, true));
    await sim.time.advance(59_000);
    await assert.rejects(removeStore(sim.leading, storeRequest(removed, true)), /no leader has reported the range/);
    await sim.time.advance(1_100);
    await removeStore(sim.leading, storeRequest(removed, true));
    await assert.rejects(removeStore(sim.leading, storeRequest(last, true)), /no leader has reported the range/);
    await sim.time.advance(1000);
    assert.deepEqual(
      [drained, removed, last, keeping].map((store) => sim.lifecycleOf(store)),
      ["tombstone", "tombstone", "draining", "draining"],
    );
  });

  it("knows that the cluster has begun though no region has a leader: stores may wait for its confirmation to serve at all", async () => {
    const { sim, stores } = await VirtualCluster.settled(3, 1);
    const waiting = stores.filter(({ storeId }) => sim.leadersOn(storeId) === 0);
    await wipe(sim, waiting);
    await rebuild(sim, { incomplete: true });
    await sim.time.advance(1000);
    assert.deepEqual(
      [sim.leading.isBootstrapped, sim.leading.loss.isLost, sim.leading.loss.blocksScheduling],
      [true, false, true],
    );
  });

  it("buries no store, drained or removed by force, while no region has been reported", async () => {
    const { sim, stores } = await VirtualCluster.settled(4, 1);
    const waiting = stores.filter(({ storeId }) => sim.leadersOn(storeId) === 0 && sim.peersOn(storeId) > 0);
    await wipe(sim, waiting);
    await rebuild(sim, { incomplete: true });
    const [drained, removed] = waiting.map(({ storeId }) => ({ header, storeId, force: true, origin: "operator" }));
    await drainStore(sim.leading, drained!);
    await assert.rejects(removeStore(sim.leading, removed!), /no region has been reported yet/);
    await sim.time.advance(5000);
    assert.deepEqual(
      waiting.map((store) => sim.lifecycleOf(store)),
      ["draining", "up"],
    );
  });

  it("is found out though a new store was first and began a new cluster", async () => {
    const { sim, stores } = await VirtualCluster.settled(3, 4);
    await wipe(sim, []);
    const newcomer = newcomerOf(await sim.leading.ids.allocate(3));
    await sim.leading.storeManager.putStore(newcomer);
    assert.equal((await begin(sim, newcomer)).won, true);
    for (const store of stores) store.isAlive = true;
    await sim.reconnect();
    assert.equal(sim.leading.loss.isLost, true);
    assert.match(sim.leading.loss.state?.evidence ?? "", /holds data, and PD has never known it/);
  });

  it("are not those of a cluster that begins after nobody with data was there to be asked", async () => {
    const { sim, stores } = await VirtualCluster.settled(3, 4);
    await wipe(sim, []);
    await sim.leading.loss.declare("started anew");
    await sim.time.settle();
    await rebuildRecords(sim.leading, ask({ incomplete: true }));
    await sim.time.settle();
    const newcomer = newcomerOf(2);
    assert.equal(await sim.leading.ids.allocate(100), newcomer.storeId);
    await sim.leading.storeManager.putStore(newcomer);
    assert.equal((await begin(sim, newcomer)).won, true);
    await assert.rejects(sim.leading.storeManager.putStore(identityOf(stores[1]!.storeId, "02"), true), {
      code: "PD_RECORDS_LOST",
    });
  });

  it("shows by the first report that its records are an old copy, before it allocates an id twice @slow", async () => {
    const { sim } = await VirtualCluster.settled(3, 4);
    const copy = new Map(sim.metadata);
    await sim.leading.ids.allocate(5000);
    const late = await sim.addStore();
    await sim.time.advance(120_000);
    assert.ok(sim.peersOn(late.storeId) > 0);
    const steps = sim.stepCount;
    await sim.wipePd(copy);
    assert.match(sim.leading.loss.state?.evidence ?? "", /reports peer \d+ of region/);
    await sim.reconnect();
    await sim.time.advance(60_000);
    assert.deepEqual([sim.leading.loss.isLost, sim.stepCount], [true, steps]);
    await rebuild(sim);
    await sim.time.advance(60_000);
    assert.ok(sim.isHealthy());
  });

  it("shows an old copy also where no id is above those set aside: a region has a peer on a store that PD never knew @slow", async () => {
    const { sim } = await VirtualCluster.settled(3, 4);
    await sim.leading.ids.allocate(1); // what follows comes from the block of ids that is set aside by now
    const copy = new Map(sim.metadata);
    const late = await sim.addStore();
    await sim.time.advance(120_000);
    assert.ok(sim.peersOn(late.storeId) > 0);
    const steps = sim.stepCount;
    await sim.wipePd(copy);
    await sim.reconnect();
    await sim.time.advance(60_000);
    assert.match(sim.leading.loss.state?.evidence ?? "", /on store \d+, and PD has never known that store/);
    assert.deepEqual([sim.leading.loss.isLost, sim.stepCount], [true, steps]);
    await rebuild(sim);
    await sim.time.advance(60_000);
    assert.ok(sim.isHealthy());
  });

  it("refuses a store from then on that belonged to the cluster of a PD that knew nothing", async () => {
    const { sim, stores } = await VirtualCluster.settled(3, 4);
    await wipe(sim, []);
    await sim.leading.ids.allocate(100);
    const newcomer = newcomerOf(90);
    await sim.leading.storeManager.putStore(newcomer);
    for (const store of stores) store.isAlive = true;
    await sim.reconnect();
    await rebuild(sim);
    await assert.rejects(sim.leading.storeManager.putStore(newcomer, true), /removed from the cluster for good/);
    assert.equal(sim.leading.cluster.regions.size, 4);
  });

  it("takes no replica away because the replica count was lost with the records @slow", async () => {
    const { sim } = await VirtualCluster.settled(5, 4);
    await setClusterConfig(
      sim.leading,
      overWire(SetClusterConfigRequest, { header, config: { replicas: 5 } }),
      undefined,
      0,
    );
    await sim.time.advance(120_000);
    assert.ok(sim.isHealthy(5));
    await sim.wipePd();
    await sim.reconnect();
    await rebuild(sim);
    await sim.time.advance(60_000);
    assert.ok(sim.isHealthy(5));
  });

  it("is not what a new cluster, a restarted PD or one store of another cluster look like", async () => {
    const { sim, stores } = await VirtualCluster.settled(3, 4);
    await sim.restartPd();
    assert.equal(sim.leading.loss.state, undefined);
    const known = sim.leading.cluster.stores.get(stores[0]!.storeId)!;
    const stranger = { ...known, storeId: 77, uuid: "ee", name: "other", address: "other:1" };
    await assert.rejects(sim.leading.storeManager.putStore(stranger, true), /belongs to another cluster/);
    await assert.rejects(sim.leading.storeManager.putStore(stranger, true), /belongs to another cluster/);
    assert.equal(sim.leading.loss.state, undefined);
  });
});
