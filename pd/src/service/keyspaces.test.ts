import { strict as assert } from "node:assert";
import { fromLatin1 } from "@rhea/common";
import { HotRange, RebuildRecordsRequest, StepKind, keyspaceRange, type AddOperationRequestInit } from "@rhea/proto";
import { keyspaceOf, type ClusterSettings } from "../cluster/index.js";
import { header, operationRequest, overWire } from "../testing/requests.js";
import { ScaleSimulation, spread } from "../testing/scale/simulation.js";
import { MIB, VirtualCluster } from "../testing/virtual-cluster.js";
import type { VirtualRegion } from "../testing/virtual-region.js";
import { addOperation } from "./operations-api.js";
import { rebuildRecords } from "./rebuild-api.js";
import { placeKeyspace } from "./regions-api.js";

const MINUTE = 60_000;
const namesUpTo = (count: number) => Array.from({ length: count }, (_, at) => `tenant-${at}`);
const ask = (sim: VirtualCluster, request: AddOperationRequestInit) =>
  addOperation(sim.leading, operationRequest(request));
const askOnce = async (sim: VirtualCluster, name: string) =>
  (await placeKeyspace(sim.leading, { header, name })).regionId;
const begun = ({ leading: { operations } }: VirtualCluster, kind: string) =>
  [...operations.running(), ...operations.finished()].filter((operation) => operation.kind === kind);
const hold = (sim: VirtualCluster, region: VirtualRegion, keys: number, size = 100 * keys) =>
  sim.report(Object.assign(region, { keys, size }));

/** One empty region on three of these stores. */
async function start(stores = 3, settings: Partial<ClusterSettings> = {}) {
  const sim = new ScaleSimulation(1, { isolationLevel: "", ...settings });
  const first = await sim.bootstrap(await sim.addStore());
  hold(sim, first, 0);
  while (sim.stores.size < stores) await sim.addStore();
  await sim.time.advance(5000);
  return { sim, first };
}

/** Asks as a store does, until the answer names a region. */
async function place(sim: VirtualCluster, name: string): Promise<VirtualRegion> {
  for (let calls = 0; calls < 100; calls++) {
    const regionId = await askOnce(sim, name);
    if (!regionId) continue;
    const region = sim.regions.get(regionId) ?? assert.fail(`there is no region ${regionId}`);
    assert.equal(keyspaceOf(region), name);
    return region;
  }
  return assert.fail(`${name} is not placed`);
}

async function create(sim: VirtualCluster, ...names: readonly string[]) {
  const regions = await sim.time.finish(Promise.all(names.map((name) => place(sim, name))));
  for (const region of regions) hold(sim, region, 1);
  return regions as [VirtualRegion, ...VirtualRegion[]];
}

describe("placing a keyspace", function () {
  this.timeout(60_000);

  it("takes one call and one split, also while scheduling is paused, and nothing the second time", async () => {
    const { sim } = await start();
    sim.leading.cluster.settings = { ...sim.leading.cluster.settings, schedulingPaused: true, operationLimit: 0 };
    const regionId = await sim.time.finish(askOnce(sim, "a"));
    assert.equal(keyspaceOf(sim.regions.get(regionId ?? 0)!), "a");
    assert.equal(await sim.time.finish(askOnce(sim, "a")), regionId);
    assert.deepEqual([sim.regions.size, sim.executed.get(StepKind.SPLIT)], [3, 1]);
  });

  it("gets 1,000 through in one gap at once, several with each split, and past a restart of PD @slow", async () => {
    const { sim } = await start();
    const startMs = sim.time.nowMs;
    const names = namesUpTo(1000);
    const held = Promise.all(names.map((name) => askOnce(sim, name)));
    await sim.time.advance(30);
    await sim.restartPd();
    assert.ok((await held).includes(0));
    await create(sim, ...names);
    assert.equal(sim.regions.size, 2001);
    const [splits, tookMs] = [sim.executed.get(StepKind.SPLIT)!, sim.time.nowMs - startMs];
    assert.ok(splits < 500 && tookMs < 5000, `${splits} splits in ${tookMs} ms`);
  });

  it("keeps apart names of which one begins with the other", async () => {
    const { sim } = await start();
    await create(sim, "a0", "a", "a-0", "a00", "a-a");
    assert.equal(sim.regions.size, 11);
  });

  it("is refused for a bad name", async () => {
    const sim = new VirtualCluster({ replicas: 1 });
    await sim.bootstrap(await sim.addStore());
    await sim.time.advance(1000);
    await assert.rejects(askOnce(sim, "A/b"), { code: "INVALID_ARGUMENT" });
  });

  it("is refused where a boundary lies inside its range, until the advice is followed", async () => {
    const { sim, first } = await start();
    const steps = [
      { kind: "split", splitKey: `${keyspaceRange("a").start}x`, childRegionId: 0, childPeerIds: [] },
    ] as const;
    const { regionId } = first;
    sim.leading.operations.add(
      { regionId, kind: "split", origin: "user", priority: 3, reason: "an older PD", steps },
      sim.leading.nowMs(),
    );
    await sim.time.advance(3000);
    const message = new RegExp(`region ${regionId} ends inside its range: merge`);
    await assert.rejects(askOnce(sim, "a"), { code: "OPERATION_REFUSED", message });
    await ask(sim, { kind: "merge", regionId });
    await sim.time.advance(5000);
    await create(sim, "a");
  });

  it("goes before a move that PD has begun", async () => {
    const { sim, first } = await start();
    const { storeId } = await sim.addStore();
    sim.kill(sim.stores.get(storeId)!);
    const steps = [{ kind: "addLearner", storeId, peerId: 0 }] as const;
    const move = { regionId: first.regionId, kind: "balance-region", origin: "scheduler", reason: "test" } as const;
    sim.leading.operations.add({ ...move, steps, priority: 0 }, sim.leading.nowMs());
    assert.notEqual(await sim.time.finish(askOnce(sim, "a")), 0);
    assert.equal(begun(sim, "balance-region")[0]?.state, "replaced");
  });

  it("answers 0 within a second without a quorum, and does not hammer a store that refuses", async () => {
    const { sim, first } = await start();
    for (const { storeId, peerId } of first.peers)
      if (peerId !== first.leaderPeerId) sim.kill(sim.stores.get(storeId)!);
    const startMs = sim.time.nowMs;
    while (sim.time.nowMs - startMs < 12_000) {
      const askedMs = sim.time.nowMs;
      assert.equal(await sim.time.finish(askOnce(sim, "a")), 0);
      assert.ok(sim.time.nowMs - askedMs <= 1000);
      const { operationId = 0 } = sim.leading.operations.of(first.regionId) ?? {};
      const refusal = {
        operationId,
        regionId: first.regionId,
        stepIndex: 0,
        error: { code: "OPERATION_REFUSED", message: "no" },
      };
      sim.leading.operations.onStepResult(refusal as never, sim.leading.nowMs());
    }
    assert.equal(begun(sim, "place-keyspace").length, 3);
  });
});

describe("a keyspace's region", function () {
  this.timeout(60_000);

  it("is not split by size, by load or manually, nor is a gap manually", async () => {
    const { sim, first } = await start(4, { regionBalanceLimit: 0 });
    const [region] = await create(sim, "a");
    const { regionId, version, startKey, peers } = region;
    const inside = fromLatin1(`${startKey}k`);
    hold(sim, region, 5_000_000, 2048 * MIB);
    const hot = overWire(HotRange, { regionId, version, splitKey: inside, keysPerSecond: 1e6 });
    sim.leading.planner.splitHot(hot, peers[0]!.storeId, sim.leading.nowMs());
    const never = { code: "OPERATION_REFUSED", message: /keyspace a, and a keyspace is never split/ };
    await assert.rejects(ask(sim, { kind: "split", regionId }), never);
    await assert.rejects(ask(sim, { kind: "split", regionId, splitKey: inside }), never);
    const splitKey = fromLatin1(`${keyspaceRange("0").start}k`);
    await assert.rejects(ask(sim, { kind: "split", regionId: first.regionId, splitKey }), /only PD splits there/);
    await sim.time.advance(MINUTE);
    assert.deepEqual(begun(sim, "split"), []);
  });

  it("is not merged while it has rows, and goes with its gap once it is deleted @slow", async () => {
    const { sim, first } = await start(5, { mergeAfterMs: MINUTE });
    const regions = await create(sim, "a", "b", "c");
    const [a, b] = [regions[0], regions[1]!];
    await sim.time.advance(5 * MINUTE);
    const refusal = { code: "OPERATION_REFUSED", message: /holds keyspace a: delete that first/ };
    await assert.rejects(ask(sim, { kind: "merge", regionId: a.regionId }), refusal);
    await assert.rejects(ask(sim, { kind: "merge", regionId: first.regionId, targetRegionId: a.regionId }), refusal);
    assert.deepEqual(begun(sim, "merge"), []);
    hold(sim, b, 0);
    await sim.time.advance(5 * MINUTE);
    assert.deepEqual([...sim.regions.values()].flatMap((one) => keyspaceOf(one) ?? []).sort(), ["a", "c"]);
    assert.equal(sim.regions.size, 5);
    for (const region of sim.regions.values()) hold(sim, region, 0);
    await sim.time.advance(5 * MINUTE);
    assert.equal(sim.regions.size, 1);
  });

  it("waits for its creation, however soon others are merged", async () => {
    const { sim } = await start(3, { mergeAfterMs: 1000 });
    const { regionId } = await sim.time.finish(place(sim, "a"));
    await sim.time.advance(14_000);
    await assert.rejects(ask(sim, { kind: "merge", regionId }), /is kept for keyspace a/);
    assert.equal(sim.regions.size, 3);
  });

  it("is taken out of a merge when it is wanted again, or turns out to have rows", async () => {
    const { sim } = await start(3, { mergeAfterMs: MINUTE, mergeLimit: 0 });
    const region = await sim.time.finish(place(sim, "a"));
    const steps = () => begun(sim, "merge").map(({ state, message }) => `${state}: ${message}`);
    await sim.time.advance(2 * MINUTE);
    // Steps do not reach the stores, so that a merge stays open.
    sim.leading.sessions.sendStep = () => undefined;
    await ask(sim, { kind: "merge", regionId: region.regionId });
    assert.equal(await sim.time.finish(place(sim, "a")), region);
    assert.match(steps()[0]!, /^cancelled: .* is kept for keyspace a/);
    await sim.time.advance(2 * MINUTE);
    await ask(sim, { kind: "merge", regionId: region.regionId });
    hold(sim, region, 1);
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
    it(`spread over ${stores} stores when ${count} come ${pauseMs} ms apart, and then stop @slow`, async () => {
      const { sim } = await start(stores);
      const regions: VirtualRegion[] = [];
      for (const name of namesUpTo(count)) {
        regions.push(...(await create(sim, name)));
        await sim.time.advance(pauseMs);
      }
      await sim.untilSettled("spreading", () => sim.isHealthy(), 5 * MINUTE);
      const spreads = [sim.peersOf(regions), sim.leadersOf(regions), sim.leadersOf()].map(spread);
      assert.ok(Math.max(...spreads) <= 1, `peers, leaders and all leaders differ by ${spreads.join(", ")}`);
      assert.equal(await sim.operationsWhileIdle(), 0);
    });
  }

  it("spread by size once they are large, onto a new store too, and then stop @slow", async () => {
    const { sim } = await start(4);
    const regions = await create(sim, ...namesUpTo(20));
    for (const region of regions.slice(0, 10)) hold(sim, region, 1000, 500 * MIB);
    await sim.addStore();
    await sim.untilSettled("spreading", () => sim.isHealthy(), 5 * MINUTE);
    const spreads = [sim.peersOf(regions.slice(0, 10)), sim.peersOf(regions.slice(10)), sim.leadersOf(regions)];
    assert.ok(Math.max(...spreads.map(spread)) <= 1, spreads.join("; "));
    assert.equal(await sim.operationsWhileIdle(), 0);
  });

  for (const writes of [
    [300, 300, 300],
    [3000, 2000, 1000],
  ]) {
    it(`that one store leads move apart at ${writes.join(", ")} writes a second @slow`, async () => {
      const { sim } = await start();
      const regions = await create(sim, ...namesUpTo(9));
      await sim.untilSettled("spreading", () => true, 5 * MINUTE);
      const busy = regions.filter((region) => sim.leadersOf([region])[0] === 1);
      for (const [at, region] of busy.entries()) sim.traffic.set(region, { write: writes[at]! });
      await sim.time.advance(90_000);
      assert.deepEqual(
        [sim.leadersOf(busy), sim.leadersOf(regions)],
        [
          [1, 1, 1],
          [3, 3, 3],
        ],
      );
      assert.equal(await sim.operationsWhileIdle(), 0);
    });
  }

  it("are found at each store's URL, which PD keeps, tells the stores, and gets back in a rebuild", async () => {
    const { sim } = await start();
    const [one, other] = [sim.liveStores[0]!, sim.liveStores[1]!];
    const url = `http://s${other.storeId}:2`;
    assert.ok(one.received.some(({ stores }) => stores.some(({ etcdUrl }) => etcdUrl === url)));
    sim.kill(other);
    await sim.restartPd();
    assert.equal(sim.infoOf(other).store?.etcdUrl, url);
    await sim.wipePd();
    await rebuildRecords(sim.leading, overWire(RebuildRecordsRequest, { header, origin: "user", incomplete: true }));
    await sim.reconnect();
    assert.equal(sim.infoOf(other).store?.etcdUrl, url);
  });
});
