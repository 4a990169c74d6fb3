import { strict as assert } from "node:assert";
import { fromLatin1 } from "@rhea/common";
import {
  HotRange,
  KEYSPACES_LEVEL,
  RebuildRecordsRequest,
  StepKind,
  keyspaceRange,
  type AddOperationRequestInit,
} from "@rhea/proto";
import { keyspaceOf, type ClusterSettings } from "../cluster/index.js";
import { header, operationRequest, overWire } from "../testing/requests.js";
import { ScaleWorld, spread } from "../testing/scale/simulation.js";
import { MIB, VirtualCluster } from "../testing/virtual-cluster.js";
import type { VirtualRegion } from "../testing/virtual-region.js";
import { addOperation } from "./operations-api.js";
import { rebuildRecords } from "./rebuild-api.js";
import { placeKeyspace } from "./regions-api.js";

const MINUTE = 60_000;
const namesUpTo = (count: number) => Array.from({ length: count }, (_, at) => `tenant-${at}`);
const ask = (world: VirtualCluster, request: AddOperationRequestInit) =>
  addOperation(world.leading, operationRequest(request));
const askOnce = async (world: VirtualCluster, name: string) =>
  (await placeKeyspace(world.leading, { header, name })).regionId;
const begun = ({ leading: { operations } }: VirtualCluster, kind: string) =>
  [...operations.running(), ...operations.finished()].filter((operation) => operation.kind === kind);
const hold = (world: VirtualCluster, region: VirtualRegion, keys: number, size = 100 * keys) =>
  world.report(Object.assign(region, { keys, size }));

/** One empty region on three of these stores. */
async function start(stores = 3, settings: Partial<ClusterSettings> = {}) {
  const world = new ScaleWorld(1, { isolationLevel: "", ...settings });
  const first = await world.bootstrap(await world.addStore());
  hold(world, first, 0);
  while (world.stores.size < stores) await world.addStore();
  await world.time.advance(5000);
  return { world, first };
}

/** Asks as a store does, until the answer names a region. */
async function place(world: VirtualCluster, name: string): Promise<VirtualRegion> {
  for (let calls = 0; calls < 100; calls++) {
    const regionId = await askOnce(world, name);
    if (!regionId) continue;
    const region = world.regions.get(regionId) ?? assert.fail(`there is no region ${regionId}`);
    assert.equal(keyspaceOf(region), name);
    return region;
  }
  return assert.fail(`${name} is not placed`);
}

async function create(world: VirtualCluster, ...names: readonly string[]) {
  const regions = await world.time.finish(Promise.all(names.map((name) => place(world, name))));
  for (const region of regions) hold(world, region, 1);
  return regions as [VirtualRegion, ...VirtualRegion[]];
}

describe("placing a keyspace", function () {
  this.timeout(60_000);

  it("takes one call and one split, also while scheduling is paused, and nothing the second time", async () => {
    const { world } = await start();
    world.leading.cluster.settings = { ...world.leading.cluster.settings, schedulingPaused: true, operationLimit: 0 };
    const regionId = await world.time.finish(askOnce(world, "a"));
    assert.equal(keyspaceOf(world.regions.get(regionId ?? 0)!), "a");
    assert.equal(await world.time.finish(askOnce(world, "a")), regionId);
    assert.deepEqual([world.regions.size, world.executed.get(StepKind.SPLIT)], [3, 1]);
  });

  it("gets 1,000 through in one gap at once, several with each split, and past a restart of PD", async () => {
    const { world } = await start();
    const startMs = world.time.nowMs;
    const names = namesUpTo(1000);
    const held = Promise.all(names.map((name) => askOnce(world, name)));
    await world.time.advance(30);
    await world.restartPd();
    assert.ok((await held).includes(0));
    await create(world, ...names);
    assert.equal(world.regions.size, 2001);
    const [splits, tookMs] = [world.executed.get(StepKind.SPLIT)!, world.time.nowMs - startMs];
    assert.ok(splits < 500 && tookMs < 5000, `${splits} splits in ${tookMs} ms`);
  });

  it("keeps apart names of which one begins with the other", async () => {
    const { world } = await start();
    await create(world, "a0", "a", "a-0", "a00", "a-a");
    assert.equal(world.regions.size, 11);
  });

  it("is refused for a bad name, and below its feature level", async () => {
    const world = new VirtualCluster({ replicas: 1 });
    await world.bootstrap(await world.addStore({}, KEYSPACES_LEVEL - 1));
    await world.time.advance(1000);
    await assert.rejects(askOnce(world, "A/b"), { code: "INVALID_ARGUMENT" });
    await assert.rejects(askOnce(world, "a"), { code: "VERSION_UNSUPPORTED", message: /level 7, the cluster is at 6/ });
  });

  it("is refused where a border lies inside its range, until the advice is followed", async () => {
    const { world, first } = await start();
    const steps = [
      { kind: "split", splitKey: `${keyspaceRange("a").start}x`, childRegionId: 0, childPeerIds: [] },
    ] as const;
    const { regionId } = first;
    world.leading.operations.add(
      { regionId, kind: "split", origin: "user", priority: 3, reason: "an older PD", steps },
      world.leading.nowMs(),
    );
    await world.time.advance(3000);
    const message = new RegExp(`region ${regionId} ends inside its range: merge`);
    await assert.rejects(askOnce(world, "a"), { code: "OPERATION_REFUSED", message });
    await ask(world, { kind: "merge", regionId });
    await world.time.advance(5000);
    await create(world, "a");
  });

  it("goes before a move that PD has begun", async () => {
    const { world, first } = await start();
    const { storeId } = await world.addStore();
    world.kill(world.stores.get(storeId)!);
    const steps = [{ kind: "addLearner", storeId, peerId: 0 }] as const;
    const move = { regionId: first.regionId, kind: "balance-region", origin: "scheduler", reason: "test" } as const;
    world.leading.operations.add({ ...move, steps, priority: 0 }, world.leading.nowMs());
    assert.notEqual(await world.time.finish(askOnce(world, "a")), 0);
    assert.equal(begun(world, "balance-region")[0]?.state, "replaced");
  });

  it("answers 0 within a second without a quorum, and does not hammer a store that refuses", async () => {
    const { world, first } = await start();
    for (const { storeId, peerId } of first.peers)
      if (peerId !== first.leaderPeerId) world.kill(world.stores.get(storeId)!);
    const startMs = world.time.nowMs;
    while (world.time.nowMs - startMs < 12_000) {
      const askedMs = world.time.nowMs;
      assert.equal(await world.time.finish(askOnce(world, "a")), 0);
      assert.ok(world.time.nowMs - askedMs <= 1000);
      const { operationId = 0 } = world.leading.operations.of(first.regionId) ?? {};
      const refusal = {
        operationId,
        regionId: first.regionId,
        stepIndex: 0,
        error: { code: "OPERATION_REFUSED", message: "no" },
      };
      world.leading.operations.onStepResult(refusal as never, world.leading.nowMs());
    }
    assert.equal(begun(world, "place-keyspace").length, 3);
  });
});

describe("a keyspace's region", function () {
  this.timeout(60_000);

  it("is not split by size, by load or by hand, nor is a gap by hand", async () => {
    const { world, first } = await start(4, { regionBalanceLimit: 0 });
    const [region] = await create(world, "a");
    const { regionId, version, startKey, peers } = region;
    const inside = fromLatin1(`${startKey}k`);
    hold(world, region, 5_000_000, 2048 * MIB);
    const hot = overWire(HotRange, { regionId, version, splitKey: inside, keysPerSecond: 1e6 });
    world.leading.planner.splitHot(hot, peers[0]!.storeId, world.leading.nowMs());
    const never = { code: "OPERATION_REFUSED", message: /keyspace a, and a keyspace is never split/ };
    await assert.rejects(ask(world, { kind: "split", regionId }), never);
    await assert.rejects(ask(world, { kind: "split", regionId, splitKey: inside }), never);
    const splitKey = fromLatin1(`${keyspaceRange("0").start}k`);
    await assert.rejects(ask(world, { kind: "split", regionId: first.regionId, splitKey }), /only PD splits there/);
    await world.time.advance(MINUTE);
    assert.deepEqual(begun(world, "split"), []);
  });

  it("is not merged while it has rows, and goes with its gap once it is deleted", async () => {
    const { world, first } = await start(5, { mergeAfterMs: MINUTE });
    const regions = await create(world, "a", "b", "c");
    const [a, b] = [regions[0], regions[1]!];
    await world.time.advance(5 * MINUTE);
    const refusal = { code: "OPERATION_REFUSED", message: /holds keyspace a: delete that first/ };
    await assert.rejects(ask(world, { kind: "merge", regionId: a.regionId }), refusal);
    await assert.rejects(ask(world, { kind: "merge", regionId: first.regionId, targetRegionId: a.regionId }), refusal);
    assert.deepEqual(begun(world, "merge"), []);
    hold(world, b, 0);
    await world.time.advance(5 * MINUTE);
    assert.deepEqual([...world.regions.values()].flatMap((one) => keyspaceOf(one) ?? []).sort(), ["a", "c"]);
    assert.equal(world.regions.size, 5);
    for (const region of world.regions.values()) hold(world, region, 0);
    await world.time.advance(5 * MINUTE);
    assert.equal(world.regions.size, 1);
  });

  it("waits for its creation, however soon others are merged", async () => {
    const { world } = await start(3, { mergeAfterMs: 1000 });
    const { regionId } = await world.time.finish(place(world, "a"));
    await world.time.advance(14_000);
    await assert.rejects(ask(world, { kind: "merge", regionId }), /is kept for keyspace a/);
    assert.equal(world.regions.size, 3);
  });

  it("is taken out of a merge when it is wanted again, or turns out to have rows", async () => {
    const { world } = await start(3, { mergeAfterMs: MINUTE, mergeLimit: 0 });
    const region = await world.time.finish(place(world, "a"));
    const steps = () => begun(world, "merge").map(({ state, message }) => `${state}: ${message}`);
    await world.time.advance(2 * MINUTE);
    // Steps do not reach the stores, so that a merge stays open.
    world.leading.sessions.sendStep = () => undefined;
    await ask(world, { kind: "merge", regionId: region.regionId });
    assert.equal(await world.time.finish(place(world, "a")), region);
    assert.match(steps()[0]!, /^cancelled: .* is kept for keyspace a/);
    await world.time.advance(2 * MINUTE);
    await ask(world, { kind: "merge", regionId: region.regionId });
    hold(world, region, 1);
    assert.match(steps()[0]!, /^cancelled: .* holds keyspace a/);
  });
});

describe("keyspaces", function () {
  this.timeout(60_000);

  for (const [stores, count, pauseMs] of [
    [3, 6, 20_000],
    [5, 10, 0],
    [7, 40, 3000],
  ] as const) {
    it(`spread over ${stores} stores when ${count} come ${pauseMs} ms apart, and then rest`, async () => {
      const { world } = await start(stores);
      const regions: VirtualRegion[] = [];
      for (const name of namesUpTo(count)) {
        regions.push(...(await create(world, name)));
        await world.time.advance(pauseMs);
      }
      await world.untilStill("spreading", () => world.isHealthy(), 5 * MINUTE);
      const spreads = [world.peersOf(regions), world.leadersOf(regions), world.leadersOf()].map(spread);
      assert.ok(Math.max(...spreads) <= 1, `peers, leaders and all leaders differ by ${spreads.join(", ")}`);
      assert.equal(await world.operationsAtRest(), 0);
    });
  }

  it("spread by size once they are large, onto a new store too, and then rest", async () => {
    const { world } = await start(4);
    const regions = await create(world, ...namesUpTo(20));
    for (const region of regions.slice(0, 10)) hold(world, region, 1000, 500 * MIB);
    await world.addStore();
    await world.untilStill("spreading", () => world.isHealthy(), 5 * MINUTE);
    const spreads = [world.peersOf(regions.slice(0, 10)), world.peersOf(regions.slice(10)), world.leadersOf(regions)];
    assert.ok(Math.max(...spreads.map(spread)) <= 1, spreads.join("; "));
    assert.equal(await world.operationsAtRest(), 0);
  });

  for (const writes of [
    [300, 300, 300],
    [3000, 2000, 1000],
  ]) {
    it(`that one store leads move apart at ${writes.join(", ")} writes a second`, async () => {
      const { world } = await start();
      const regions = await create(world, ...namesUpTo(9));
      await world.untilStill("spreading", () => true, 5 * MINUTE);
      const busy = regions.filter((region) => world.leadersOf([region])[0] === 1);
      for (const [at, region] of busy.entries()) world.traffic.set(region, { write: writes[at]! });
      await world.time.advance(90_000);
      assert.deepEqual(
        [world.leadersOf(busy), world.leadersOf(regions)],
        [
          [1, 1, 1],
          [3, 3, 3],
        ],
      );
      assert.equal(await world.operationsAtRest(), 0);
    });
  }

  it("are found at each store's URL, which PD keeps, tells the stores, and gets back in a rebuild", async () => {
    const { world } = await start();
    const [one, other] = [world.liveStores[0]!, world.liveStores[1]!];
    const url = `http://s${other.storeId}:2`;
    assert.ok(one.received.some(({ stores }) => stores.some(({ etcdUrl }) => etcdUrl === url)));
    world.kill(other);
    await world.restartPd();
    assert.equal(world.infoOf(other).store?.etcdUrl, url);
    await world.wipePd();
    await rebuildRecords(world.leading, overWire(RebuildRecordsRequest, { header, origin: "user", incomplete: true }));
    await world.reconnect();
    assert.equal(world.infoOf(other).store?.etcdUrl, url);
  });
});
