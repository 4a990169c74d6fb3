import { strict as assert } from "node:assert";
import { ClusterConfig } from "@rhea/proto";
import type { ClusterSettings } from "../cluster/index.js";
import { overWire } from "../testing/requests.js";
import { ScaleWorld, spread } from "../testing/scale/simulation.js";
import { MIB, VirtualCluster } from "../testing/virtual-cluster.js";

const create = (settings: Partial<ClusterSettings> = {}) =>
  ScaleWorld.create({ stores: 5, regions: 50, seed: 1 }, settings);
const reasons = (world: VirtualCluster, kind: string) =>
  world.leading.operations.finished().flatMap((operation) => (operation.kind === kind ? [operation.reason] : []));

/** Gives traffic to six regions that one store leads. */
function heatOneStore(world: ScaleWorld, traffic: { read?: number; write?: number }) {
  const [{ storeId }] = world.liveStores as [(typeof world.liveStores)[number]];
  const isLed = ({ peers, leaderPeerId }: (typeof world.ordered)[number]) =>
    peers.some((peer) => peer.peerId === leaderPeerId && peer.storeId === storeId);
  const hot = world.ordered.filter(isLed).slice(0, 6);
  for (const region of hot) world.traffic.set(region, traffic);
  return hot;
}

describe("hot regions", function () {
  this.timeout(60_000);

  it("spread their leaders for reads, copy nothing, and leave leaders equal within one", async () => {
    const world = await create();
    const { moves } = world;
    const hot = heatOneStore(world, { read: 1000 });
    await world.time.advance(120_000);
    assert.equal(Math.max(...world.leadersOf(hot)), 2);
    assert.ok(spread(world.leadersOf()) <= 1);
    assert.equal(world.moves, moves);
    assert.match(reasons(world, "hot-read").at(-1)!, /serves \d+ keys\/s, store \d+ 0, the mean is \d+: region/);
    assert.equal(await world.operationsAtRest(), 0);
  });

  it("spread their peers and leaders for writes, and rest though each report is off by up to 30 %", async () => {
    const world = await create();
    world.noise = 0.3;
    const hot = heatOneStore(world, { write: 1000 });
    await world.time.advance(240_000);
    assert.equal(Math.max(...world.peersOf(hot)), 4);
    assert.equal(Math.max(...world.leadersOf(hot)), 2);
    assert.ok(spread(world.leadersOf()) <= 1 && world.isHealthy());
    assert.equal(await world.operationsAtRest(), 0);
  });

  it("are not handed back by balancing where every region is hot, and one much more", async () => {
    const world = await ScaleWorld.create({ stores: 5, regions: 10, seed: 1 });
    for (const [at, region] of world.ordered.entries()) world.traffic.set(region, { read: at === 0 ? 9000 : 600 });
    await world.time.advance(180_000);
    assert.equal(Math.min(...world.leadersOf()), 1, "the hottest has a store to itself");
    assert.equal(await world.operationsAtRest(), 0);
  });

  it("stay after a burst, when alone, below the limit, and while switched off", async () => {
    const world = await create();
    const steps = world.stepCount;
    const [first] = heatOneStore(world, { read: 50_000, write: 50_000 });
    await world.time.advance(30_000);
    world.traffic.clear();
    await world.time.advance(240_000);
    assert.deepEqual([...world.leading.cluster.heat.regionIds()], [], "what has gone quiet is forgotten");
    heatOneStore(world, { read: 150 });
    await world.time.advance(120_000);
    world.traffic.clear();
    await world.time.advance(120_000);
    world.traffic.set(first!, { write: 50_000 });
    await world.time.advance(120_000);
    await world.leading.config.update(overWire(ClusterConfig, { hotReadLimit: 0, hotWriteLimit: 0 }));
    heatOneStore(world, { read: 1000, write: 1000 });
    await world.time.advance(120_000);
    assert.equal(world.stepCount, steps);
  });
});

describe("the pieces of a split", function () {
  this.timeout(60_000);

  /** Lets one region of a large cluster grow, so that PD splits it until the pieces fit. */
  async function splitOne(size: number, settings: Partial<ClusterSettings> = {}) {
    const world = await ScaleWorld.create({ stores: 10, regions: 1000, seed: 1 }, settings);
    const [region, { moves }] = [world.ordered[0]!, world];
    region.size = size;
    world.report(region);
    await world.untilStill("the split", () => true, 120_000);
    const pieces = [region, ...[...world.regions.values()].slice(1000)];
    return { world, pieces, moves: world.moves - moves };
  }

  it("are scattered over the stores, peers and leaders", async () => {
    const { world, pieces } = await splitOne(700 * MIB);
    assert.equal(pieces.length, 10);
    assert.ok(Math.max(...world.peersOf(pieces)) <= 3 && Math.max(...world.leadersOf(pieces)) <= 2);
    assert.ok(spread(world.leadersOf()) <= 1 && world.isHealthy());
    assert.match(reasons(world, "scatter-region").join(), /store \d+ has \d+ of the 10 pieces of a split, store \d+ 0/);
    assert.deepEqual(world.leading.cluster.families.open(world.time.nowMs), []);
  });

  it("stay together while that is switched off", async () => {
    const { world, pieces } = await splitOne(700 * MIB, { scatterLimit: 0 });
    assert.ok(Math.max(...world.peersOf(pieces)) >= 6);
  });

  it("are not copied after an ordinary split in two", async () => {
    const { pieces, moves } = await splitOne(100 * MIB);
    assert.deepEqual([pieces.length, moves], [2, 0]);
  });

  it("are known as such whichever reports first, and a merge makes none", async () => {
    for (const first of [0, 1, 2]) {
      const { world } = await VirtualCluster.settled(3, 1);
      const [parent] = world.regions.values();
      const cuts = ["", "g", "p", ""];
      const firstId = await world.leading.ids.allocate(3);
      const pieces = [0, 1, 2].map((at) => {
        const regionId = at === 0 ? parent!.regionId : firstId + at;
        return { ...parent!, regionId, startKey: cuts[at]!, endKey: cuts[at + 1]!, version: 3 };
      });
      const open = () => world.leading.cluster.families.open(world.time.nowMs);
      for (const at of [0, 1, 2]) world.report(pieces[(first + at) % 3]!);
      assert.deepEqual(
        open().map(({ startKey, endKey }) => [startKey, endKey]),
        [["", ""]],
      );
      open()[0]!.isScattered = true;
      world.report({ ...parent!, version: 9 });
      assert.deepEqual(open(), []);
    }
  });
});
