import assert from "node:assert/strict";
import * as fc from "fast-check";
import { heapShortage } from "../schedule/index.js";
import { header } from "../testing/requests.js";
import { ScaleSimulation, spread } from "../testing/scale/simulation.js";
import { MIB, type VirtualStore } from "../testing/virtual-cluster.js";
import type { VirtualRegion } from "../testing/virtual-region.js";
import { placeKeyspace } from "./regions-api.js";
import { getStores } from "./stores-api.js";

interface Usage {
  readonly indexMib: number;
  readonly read: number;
  readonly write: number;
}

const IDLE: Usage = { indexMib: 0, read: 0, write: 0 };

/** Stores that report their keyspaces, with noise in the load. */
class Simulation extends ScaleSimulation {
  readonly usage = new Map<VirtualRegion, Usage>();

  async addReportingStore(limitMib = 1000): Promise<VirtualStore> {
    const store = await this.addStore();
    const noisy = (load: number) => Math.round(load * (1 + this.noise * (2 * this.random.fraction() - 1)));
    // Like a real store, it reports a moving average, so reads do not vanish between two stores' reports of a leader
    // transfer.
    const averages = new Map<number, { load: number; atMs: number }>();
    const averaged = (regionId: number, target: number) => {
      const { nowMs } = this.time;
      const { load, atMs } = averages.get(regionId) ?? { load: target, atMs: nowMs };
      const next = target + (load - target) * Math.exp((atMs - nowMs) / 60_000);
      averages.set(regionId, { load: next, atMs: nowMs });
      return next;
    };
    store.stats = () => ({
      pressure: { indexBytes: this.indexMibOn(store) * MIB, indexLimitBytes: limitMib * MIB },
      keyspaces: [...this.usage].flatMap(([{ regionId, peers, leaderPeerId }, { indexMib, read, write }]) => {
        const peer = peers.find(({ storeId }) => storeId === store.storeId);
        const readLoad = noisy(averaged(regionId, peer?.peerId === leaderPeerId ? read : 0));
        return peer ? [{ regionId, indexBytes: indexMib * MIB, readLoad, writeLoad: noisy(write) }] : [];
      }),
    });
    // Its first heartbeat had no limit yet.
    await this.reconnect();
    return store;
  }

  indexMibOn(store: VirtualStore): number {
    return this.regionsOn(store).reduce((sum, region) => sum + (this.usage.get(region)?.indexMib ?? 0), 0);
  }

  use(regions: readonly VirtualRegion[], usage: Partial<Usage>): void {
    for (const region of regions) {
      this.usage.set(region, { ...IDLE, ...usage });
      this.traffic.set(region, usage);
    }
  }

  settle(): Promise<number> {
    return this.untilSettled("balancing", () => true, 600_000);
  }

  async stepsWithin(ms: number): Promise<number> {
    const before = this.stepCount;
    await this.time.advance(ms);
    return this.stepCount - before;
  }
}

/** Idle keyspaces that are balanced by count. */
async function start(stores: number, count: number) {
  const sim = new Simulation(1, { isolationLevel: "" });
  await sim.bootstrap(await sim.addReportingStore());
  while (sim.stores.size < stores) await sim.addReportingStore();
  await sim.time.advance(5000);
  const create = async (name: string): Promise<VirtualRegion> => {
    const region = sim.regions.get((await placeKeyspace(sim.leading, { header, name })).regionId ?? 0);
    if (region === undefined) return create(name);
    sim.report(Object.assign(region, { keys: 1, size: 100 }));
    return region;
  };
  const regions = await sim.time.finish(Promise.all(Array.from({ length: count }, (_, at) => create(`t${at}`))));
  await sim.settle();
  return { sim, regions };
}

describe("keyspaces with reported usage", function () {
  this.timeout(60_000);

  it("spread their leaders by load, though none is hot", async () => {
    const { sim, regions } = await start(3, 18);
    const busy = regions.filter((region) => sim.leadersOf([region])[0] === 1);
    sim.use(busy, { read: 40, write: 40 });
    await sim.settle();
    assert.deepEqual(sim.leadersOf(busy), [2, 2, 2]);
    assert.deepEqual(sim.leadersOf(regions), [6, 6, 6]);
  });

  it("give a new store its share of the large and of the busy ones @slow", async () => {
    const { sim, regions } = await start(3, 24);
    const [large, busy] = [regions.slice(12, 16), regions.slice(16)];
    sim.use(large, { indexMib: 150 });
    sim.use(busy, { read: 10, write: 80 });
    await sim.addReportingStore();
    await sim.settle();
    assert.deepEqual(sim.peersOf(large), [3, 3, 3, 3]);
    assert.deepEqual(sim.leadersOf(busy), [2, 2, 2, 2]);
    assert.ok(spread(sim.peersOf(busy)) <= 2 && spread(sim.peersOf(regions)) <= 1);
  });

  it("stay where they are when 100 are equally busy @slow", async () => {
    const { sim, regions } = await start(4, 100);
    sim.noise = 0.25;
    sim.use(regions, { indexMib: 6, read: 20, write: 20 });
    assert.equal(await sim.stepsWithin(60_000), 0);
  });

  it("go to no store whose heap is too small, even for a repair @slow", async () => {
    const { sim, regions } = await start(3, 4);
    sim.use(regions, { indexMib: 150, write: 500 });
    const small = await sim.addReportingStore(100);
    await sim.time.advance(90_000);
    sim.kill(sim.liveStores[0]!);
    await sim.time.advance(120_000);
    assert.equal(sim.indexMibOn(small), 0);
    const draining = sim.liveStores[0]!;
    assert.match(heapShortage(draining.storeId, sim.leading.planner.context(sim.leading.nowMs())), /heap .* t\d/);
    const large = await sim.addReportingStore();
    await sim.settle();
    assert.equal(sim.indexMibOn(large), 600);
  });

  it("are balanced by count alone while a store reports nothing", async () => {
    const { sim, regions } = await start(3, 9);
    sim.liveStores[2]!.stats = () => ({});
    await sim.time.advance(2000);
    const busy = regions.filter((region) => sim.leadersOf([region])[0] === 1);
    sim.use(busy, { write: 90 });
    assert.equal(await sim.stepsWithin(60_000), 0);
  });

  it("converge beside all other schedulers, within a new store's heap @slow", async () => {
    const load = fc.constantFrom(0, 0, 5, 40, 150, 600, 3000);
    const indexMib = fc.constantFrom(0, 1, 10, 40, 200);
    const keyspace = fc.record({ indexMib, read: load, write: load, sizeMib: fc.constantFrom(1, 1, 50, 900) });
    const cluster = fc.record({
      stores: fc.integer({ min: 3, max: 6 }),
      limitMib: fc.constantFrom(100, 1000, 4000),
      keyspaces: fc.array(keyspace, { minLength: 4, maxLength: 18 }),
      native: fc.record({ read: load, write: load }),
    });
    const converges = fc.property(cluster, async ({ stores, limitMib, keyspaces, native }) => {
      const { sim, regions } = await start(stores, keyspaces.length);
      sim.traffic.set([...sim.regions.values()][0]!, native);
      for (const [at, usage] of keyspaces.entries())
        sim.use([Object.assign(regions[at]!, { size: usage.sizeMib * MIB })], usage);
      const added = await sim.addReportingStore(limitMib);
      const lastMoves = () =>
        sim.leading.operations
          .finished()
          .slice(0, 12)
          .map(({ kind, reason }) => `${kind}: ${reason}`);
      // Noise may reveal one more good move at any time, but a cycle would never pause.
      for (let round = 0; (await sim.stepsWithin(90_000)) > 0; round++) assert.ok(round < 15, lastMoves().join("\n"));
      assert.ok(sim.indexMibOn(added) <= 0.8 * limitMib);
    });
    await fc.assert(converges, { numRuns: 8, endOnFailure: true });
  });
});

describe("the keyspaces' loads in a store's statistics", () => {
  it("are shown to an administrator, and to no user", async () => {
    const sim = new Simulation(1, { isolationLevel: "" });
    const store = await sim.addReportingStore();
    await sim.bootstrap(store);
    await sim.time.advance(5_000);
    sim.use(sim.regionsOn(store), { indexMib: 1 });
    await sim.reconnect();
    const shownTo = (role: "admin" | "client") => {
      const caller = { clusterId: 1, role, name: "ada" };
      const { stores = [] } = getStores(sim.leading, { header, includeTombstones: false }, caller);
      return stores.flatMap(({ stats }) => stats?.keyspaces ?? []).length;
    };
    assert.deepEqual([shownTo("admin"), shownTo("client")], [1, 0]);
  });
});
