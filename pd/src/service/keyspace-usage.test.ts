import assert from "node:assert/strict";
import fc from "fast-check";
import { heapShortage } from "../schedule/index.js";
import { header } from "../testing/requests.js";
import { ScaleWorld, spread } from "../testing/scale/simulation.js";
import { MIB, type VirtualStore } from "../testing/virtual-cluster.js";
import type { VirtualRegion } from "../testing/virtual-region.js";
import { placeKeyspace } from "./regions-api.js";

interface Usage {
  readonly indexMib: number;
  readonly read: number;
  readonly write: number;
}

const IDLE: Usage = { indexMib: 0, read: 0, write: 0 };

/** Stores that report their keyspaces, with noise in the load. */
class World extends ScaleWorld {
  readonly usage = new Map<VirtualRegion, Usage>();

  async addReportingStore(limitMib = 1000): Promise<VirtualStore> {
    const store = await this.addStore();
    const noisy = (load: number) => Math.round(load * (1 + this.noise * (2 * this.random.fraction() - 1)));
    store.stats = () => ({
      pressure: { indexBytes: this.indexMibOn(store) * MIB, indexLimitBytes: limitMib * MIB },
      keyspaces: [...this.usage].flatMap(([{ regionId, peers, leaderPeerId }, { indexMib, read, write }]) => {
        const peer = peers.find(({ storeId }) => storeId === store.storeId);
        const readLoad = peer?.peerId === leaderPeerId ? noisy(read) : 0;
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
    return this.untilStill("balancing", () => true, 600_000);
  }

  async stepsWithin(ms: number): Promise<number> {
    const before = this.stepCount;
    await this.time.advance(ms);
    return this.stepCount - before;
  }
}

/** Idle keyspaces that are balanced by count. */
async function start(stores: number, count: number) {
  const world = new World(1, { isolationLevel: "" });
  await world.bootstrap(await world.addReportingStore());
  while (world.stores.size < stores) await world.addReportingStore();
  await world.time.advance(5000);
  const create = async (name: string): Promise<VirtualRegion> => {
    const region = world.regions.get((await placeKeyspace(world.leading, { header, name })).regionId ?? 0);
    if (region === undefined) return create(name);
    world.report(Object.assign(region, { keys: 1, size: 100 }));
    return region;
  };
  const regions = await world.time.finish(Promise.all(Array.from({ length: count }, (_, at) => create(`t${at}`))));
  await world.settle();
  return { world, regions };
}

describe("keyspaces with reported usage", function () {
  this.timeout(60_000);

  it("spread their leaders by load, though none is hot", async () => {
    const { world, regions } = await start(3, 18);
    const busy = regions.filter((region) => world.leadersOf([region])[0] === 1);
    world.use(busy, { read: 40, write: 40 });
    await world.settle();
    assert.deepEqual(world.leadersOf(busy), [2, 2, 2]);
    assert.deepEqual(world.leadersOf(regions), [6, 6, 6]);
  });

  it("give a new store its share of the large and of the busy ones", async () => {
    const { world, regions } = await start(3, 24);
    const [large, busy] = [regions.slice(12, 16), regions.slice(16)];
    world.use(large, { indexMib: 150 });
    world.use(busy, { read: 10, write: 80 });
    await world.addReportingStore();
    await world.settle();
    assert.deepEqual(world.peersOf(large), [3, 3, 3, 3]);
    assert.deepEqual(world.leadersOf(busy), [2, 2, 2, 2]);
    assert.ok(spread(world.peersOf(busy)) <= 2 && spread(world.peersOf(regions)) <= 1);
  });

  it("stay where they are when 100 are equally busy", async () => {
    const { world, regions } = await start(4, 100);
    world.noise = 0.25;
    world.use(regions, { indexMib: 6, read: 20, write: 20 });
    assert.equal(await world.stepsWithin(60_000), 0);
  });

  it("go to no store whose heap is too small, even for a repair", async () => {
    const { world, regions } = await start(3, 4);
    world.use(regions, { indexMib: 150, write: 500 });
    const small = await world.addReportingStore(100);
    await world.time.advance(90_000);
    world.kill(world.liveStores[0]!);
    await world.time.advance(120_000);
    assert.equal(world.indexMibOn(small), 0);
    const draining = world.liveStores[0]!;
    assert.match(heapShortage(draining.storeId, world.leading.planner.context(world.leading.nowMs())), /heap .* t\d/);
    const large = await world.addReportingStore();
    await world.settle();
    assert.equal(world.indexMibOn(large), 600);
  });

  it("are balanced by count alone while a store reports nothing", async () => {
    const { world, regions } = await start(3, 9);
    world.liveStores[2]!.stats = () => ({});
    await world.time.advance(2000);
    const busy = regions.filter((region) => world.leadersOf([region])[0] === 1);
    world.use(busy, { write: 90 });
    assert.equal(await world.stepsWithin(60_000), 0);
  });

  it("come to rest beside all other schedulers, within a new store's heap", async () => {
    const load = fc.constantFrom(0, 0, 5, 40, 150, 600, 3000);
    const indexMib = fc.constantFrom(0, 1, 10, 40, 200);
    const keyspace = fc.record({ indexMib, read: load, write: load, sizeMib: fc.constantFrom(1, 1, 50, 900) });
    const cluster = fc.record({
      stores: fc.integer({ min: 3, max: 6 }),
      limitMib: fc.constantFrom(100, 1000, 4000),
      keyspaces: fc.array(keyspace, { minLength: 4, maxLength: 18 }),
      native: fc.record({ read: load, write: load }),
    });
    const converges = fc.asyncProperty(cluster, async ({ stores, limitMib, keyspaces, native }) => {
      const { world, regions } = await start(stores, keyspaces.length);
      world.traffic.set([...world.regions.values()][0]!, native);
      for (const [at, usage] of keyspaces.entries())
        world.use([Object.assign(regions[at]!, { size: usage.sizeMib * MIB })], usage);
      const added = await world.addReportingStore(limitMib);
      const lastMoves = () =>
        world.leading.operations
          .finished()
          .slice(0, 12)
          .map(({ kind, reason }) => `${kind}: ${reason}`);
      // Noise may reveal one more good move at any time, but a cycle would never pause.
      for (let round = 0; (await world.stepsWithin(90_000)) > 0; round++) assert.ok(round < 15, lastMoves().join("\n"));
      assert.ok(world.indexMibOn(added) <= 0.8 * limitMib);
    });
    await fc.assert(converges, { numRuns: 8, endOnFailure: true });
  });
});
