import { strict as assert } from "node:assert";
import { PeerRole, RegionStats, StepKind, StoreToPd, type AddOperationRequestInit } from "@rhea/proto";
import { DEFAULT_SETTINGS, type ClusterSettings } from "../cluster/index.js";
import { header, operationRequest, overWire, storeRequest } from "../testing/requests.js";
import { MIB, VirtualCluster } from "../testing/virtual-cluster.js";
import { reportOf, type VirtualRegion } from "../testing/virtual-region.js";
import { addOperation, cancelOperation } from "./operations-api.js";
import { drainStore } from "./stores-api.js";

const MINUTE = 60_000;
const STILL = { regionBalanceLimit: 0, leaderBalanceLimit: 0 };

const inOrder = (sim: VirtualCluster) => [...sim.regions.values()].sort((a, b) => (a.startKey < b.startKey ? -1 : 1));
const ask = (sim: VirtualCluster, request: AddOperationRequestInit) =>
  addOperation(sim.leading, operationRequest(request));
const merge = (sim: VirtualCluster, source: VirtualRegion, target?: VirtualRegion) =>
  ask(sim, { kind: "merge", regionId: source.regionId, targetRegionId: target?.regionId ?? 0 });
const endOf = (sim: VirtualCluster) => {
  const { state, message } = sim.leading.operations.finished().find(({ kind }) => kind === "merge") ?? assert.fail();
  return `${state} ${message}`.trim();
};
const recorded = (sim: VirtualCluster) => [...sim.metadata.keys()].filter((key) => key.startsWith("region/")).length;
const placesOf = ({ peers }: VirtualRegion) => peers.map(({ storeId, role }) => `${storeId}/${role}`).sort();

function hear(sim: VirtualCluster, region: VirtualRegion, more = {}): void {
  const stats = overWire(RegionStats, { ...reportOf(region, () => true), ...more });
  sim.leading.heartbeats.onRegionReport(stats.leader!.storeId, stats, sim.leading.nowMs());
}

function resize(sim: VirtualCluster, size: number, keys: number): void {
  for (const region of sim.regions.values()) sim.report(Object.assign(region, { size, keys }));
}

/** Three regions on the first three of six stores. */
async function threeRegions(settings: Partial<ClusterSettings> = {}) {
  const { sim, stores } = await VirtualCluster.settled(3, 3, { ...STILL, ...settings }, MIB);
  for (let i = 0; i < 3; i++) stores.push(await sim.addStore());
  const [left, middle, right] = inOrder(sim) as [VirtualRegion, VirtualRegion, VirtualRegion];
  const act = async (request: AddOperationRequestInit) => {
    await ask(sim, request);
    await sim.time.advance(3000);
  };
  const move = ({ regionId }: VirtualRegion, from: number, to: number) =>
    act({ kind: "replace-peer", regionId, fromStoreId: stores[from]!.storeId, storeId: stores[to]!.storeId });
  return { sim, stores, left, middle, right, act, move };
}

describe("merges that someone asks for", () => {
  it("move the source to the target's stores, end its record, and are done when asked for again", async () => {
    const { sim, left, middle, move } = await threeRegions();
    for (const at of [0, 1, 2]) await move(middle, at, at + 3);
    const places = placesOf(middle);
    const { operation } = await merge(sim, left, middle);
    assert.equal((await merge(sim, left, middle)).operation?.operationId, operation?.operationId);
    await sim.time.advance(5000);
    assert.equal(endOf(sim), "succeeded");
    assert.deepEqual(
      [middle.startKey, placesOf(middle), sim.leading.cluster.regions.size, recorded(sim)],
      ["", places, 2, 2],
    );
    assert.equal((await merge(sim, left, middle)).alreadyDone, true);
    const refusal = { code: "NOT_FOUND", message: new RegExp(`was merged into region ${middle.regionId}`) };
    await assert.rejects(ask(sim, { kind: "split", regionId: left.regionId }), refusal);
    await assert.rejects(ask(sim, { kind: "merge", regionId: 9999 }), /unknown to PD: see rheactl regions/);
  });

  it("wait for a move that PD has begun itself, whose new peer would end them", async () => {
    const { sim, stores, left, middle } = await threeRegions();
    const steps = [{ kind: "addLearner", storeId: stores[3]!.storeId, peerId: 0 }] as const;
    const move = { regionId: middle.regionId, kind: "balance-region", origin: "scheduler", reason: "test" } as const;
    sim.leading.operations.add({ ...move, steps, priority: 0 }, sim.leading.nowMs());
    sim.leading.dispatch(middle.regionId);
    await assert.rejects(merge(sim, left, middle), { code: "CONF_CHANGE_BUSY", message: /balance-region/ });
    await sim.time.advance(5000);
    await merge(sim, left, middle);
    await sim.time.advance(5000);
    assert.equal(endOf(sim), "succeeded");
  });

  it("choose the neighbour that needs no move", async () => {
    const { sim, left, middle, right, move } = await threeRegions();
    await move(left, 0, 3);
    await merge(sim, middle);
    await sim.time.advance(1000);
    assert.equal(right.startKey, left.endKey);
  });

  it("swap the roles of a voter and a learner", async () => {
    const { sim, left, middle, act } = await threeRegions({ learners: 1 });
    await sim.time.advance(10_000);
    const learnerOf = ({ peers }: VirtualRegion) => peers.find(({ role }) => role === PeerRole.LEARNER)!;
    const { storeId } = learnerOf(middle);
    const voter = middle.peers[1]!;
    sim.leading.cluster.settings = { ...sim.leading.cluster.settings, schedulingPaused: true };
    await act({ kind: "replace-peer", regionId: left.regionId, fromStoreId: voter.storeId, storeId });
    for (const peer of left.peers.filter(({ role }) => role === PeerRole.LEARNER))
      await act({ kind: "remove-peer", regionId: left.regionId, peerId: peer.peerId });
    left.peers = [
      ...left.peers,
      { peerId: await sim.leading.ids.allocate(1), storeId: voter.storeId, role: PeerRole.LEARNER },
    ];
    left.caughtUp.add(learnerOf(left).peerId);
    left.confVer++;
    sim.report(left);
    await merge(sim, left, middle);
    await sim.time.advance(5000);
    assert.equal(endOf(sim), "succeeded");
  });

  it("are refused with the reason", async () => {
    const { sim, stores, left, middle, right, act } = await threeRegions();
    const refused = (message: RegExp, ...pair: [VirtualRegion, VirtualRegion]) =>
      assert.rejects(merge(sim, ...pair), { code: "OPERATION_REFUSED", message });
    await refused(/is not its neighbour/, left, right);
    await refused(/is not its neighbour/, left, left);
    await act({ kind: "add-learner", regionId: right.regionId, storeId: stores[4]!.storeId });
    await refused(/only one .* pinned learner/, right, middle);
    resize(sim, 50 * MIB, 1);
    await refused(/100.0 MiB .* split again/, left, middle);
    resize(sim, 0, 0);
    sim.kill(stores[2]!);
    await sim.time.advance(25_000);
    await refused(/is down or behind/, left, middle);
  });

  it("hold both regions until they are cancelled", async () => {
    const { sim, left, middle, right, move } = await threeRegions();
    await move(middle, 0, 3);
    const { operation } = await merge(sim, left, middle);
    await assert.rejects(ask(sim, { kind: "split", regionId: middle.regionId }), { code: "CONF_CHANGE_BUSY" });
    await assert.rejects(merge(sim, right, middle), { code: "CONF_CHANGE_BUSY" });
    await cancelOperation(sim.leading, { header, operationId: operation!.operationId!, origin: "user" });
    await sim.time.advance(10_000);
    assert.deepEqual(
      [sim.regions.size, sim.isHealthy(), sim.leading.operations.of(middle.regionId)],
      [3, true, undefined],
    );
  });

  for (const afterMs of [0, 150, 300, 380, 700])
    it(`are finished by a PD leader that takes over after ${afterMs} ms`, async () => {
      const { sim, left, middle, move } = await threeRegions();
      await move(middle, 1, 3);
      await merge(sim, left, middle);
      await sim.time.advance(afterMs);
      await sim.restartPd();
      await sim.time.advance(5000);
      assert.deepEqual([sim.regions.size, recorded(sim), sim.leading.operations.runningCount], [2, 2, 0]);
    });

  it("are tried again when the stores took them back", async () => {
    const { sim, left, middle } = await threeRegions();
    const { version } = left;
    await merge(sim, left, middle);
    await sim.time.advance(50);
    left.caughtUp.delete(left.peers[2]!.peerId);
    await sim.time.advance(3000);
    assert.deepEqual([left.version, sim.executed.get(StepKind.MERGE)], [version + 1, 1]);
    left.caughtUp.add(left.peers[2]!.peerId);
    sim.report(left);
    await sim.time.advance(1000);
    assert.equal(endOf(sim), "succeeded");
  });

  it("give way to a drain", async () => {
    const { sim, stores, left, middle, move } = await threeRegions();
    await move(middle, 1, 3);
    await merge(sim, left, middle);
    await drainStore(sim.leading, storeRequest(stores[0]!));
    await sim.time.advance(20_000);
    assert.match(endOf(sim), /cancelled repair comes first: store \d+ is draining/);
    assert.equal(sim.lifecycleOf(stores[0]!), "tombstone");
  });

  it("that go on after they were cancelled end what waits on the source, and are not taken for a split of the target", async () => {
    const { sim, stores, left, middle } = await threeRegions();
    const { operation } = await merge(sim, left, middle);
    await sim.time.advance(50);
    await cancelOperation(sim.leading, { header, operationId: operation!.operationId!, origin: "user" });
    await ask(sim, { kind: "add-peer", regionId: left.regionId, storeId: stores[4]!.storeId });
    await ask(sim, { kind: "split", regionId: middle.regionId, splitKey: Buffer.from("k0001x") });
    await sim.time.advance(2000);
    const added = sim.leading.operations.finished().find(({ kind }) => kind === "add-peer");
    assert.equal(added?.message, `the region was merged into region ${middle.regionId}`);
    assert.deepEqual(
      inOrder(sim).map(({ startKey }) => startKey),
      ["", "k0001x", "k0002"],
    );
  });
});

describe("a region that was merged away", () => {
  it("does not come back by a late report, also where its keys are unreported", async () => {
    const { sim, left, middle } = await threeRegions();
    await merge(sim, middle, left);
    await sim.time.advance(1000);
    hear(sim, middle);
    hear(sim, { ...left, endKey: middle.startKey, version: left.version + 1 });
    hear(sim, middle);
    assert.equal(sim.leading.cluster.regions.get(middle.regionId), undefined);
  });

  it("leaves records that were restored from before, or that have both it and its merge target", async () => {
    const { sim, left, middle } = await threeRegions();
    const before = new Map(sim.metadata);
    await merge(sim, middle, left);
    await sim.time.advance(1000);
    for (const copy of [new Map([...before, ...sim.metadata]), before]) {
      await sim.wipePd(copy);
      await sim.time.advance(1000);
      assert.deepEqual([sim.leading.cluster.regions.size, recorded(sim)], [2, 2]);
    }
  });

  it("is no conflict to a PD that lost its records in the middle of the merge", async () => {
    const { sim, left, middle } = await threeRegions();
    await merge(sim, middle, left);
    await sim.time.advance(50);
    await sim.wipePd();
    await sim.reconnect();
    assert.equal(sim.leading.loss.plan().regions.length, 3);
    await sim.time.advance(1000);
    const { conflicts, regions } = sim.leading.loss.plan();
    assert.deepEqual([conflicts, regions.length], [[], 2]);
  });
});

describe("merges by PD", () => {
  it("bring 1,000 emptied regions on five stores back to one within the hour, and then stop @slow", async function () {
    this.timeout(300_000);
    const { sim } = await VirtualCluster.of(3, { mergeAfterMs: 10_000 });
    await sim.time.advance(2000);
    await sim.presplit(1000, 60 * MIB);
    for (let i = 0; i < 2; i++) await sim.addStore();
    await sim.time.advance(10_000);
    assert.ok(new Set(inOrder(sim).map((region) => placesOf(region).join())).size > 3);
    resize(sim, 0, 0);
    // Nothing happens during the default wait, and it would cost a minute to watch.
    const endMs = sim.time.nowMs + 60 * MINUTE - DEFAULT_SETTINGS.mergeAfterMs;
    while (sim.regions.size > 1 && sim.time.nowMs < endMs) await sim.time.advance(10_000);
    assert.deepEqual([sim.regions.size, recorded(sim), sim.isHealthy()], [1, 1, true]);
    assert.equal(sim.executed.get(StepKind.MERGE), 999);
    const steps = sim.stepCount;
    await sim.time.advance(10 * MINUTE);
    assert.equal(sim.stepCount, steps);
  });

  it("wait after a change of PD's leader, and twice as long at a boundary that someone asked for", async () => {
    const { sim, right, act } = await threeRegions({ mergeAfterMs: 2 * MINUTE });
    await sim.restartPd();
    const furtherSplitKeys = [Buffer.from("p")];
    await act({ kind: "split", regionId: right.regionId, splitKey: Buffer.from("m"), furtherSplitKeys });
    await sim.time.advance(1.8 * MINUTE);
    assert.equal(sim.regions.size, 5);
    await sim.time.advance(2 * MINUTE);
    assert.deepEqual(
      inOrder(sim).map(({ startKey }) => startKey),
      ["", "m", "p"],
    );
    await sim.time.advance(MINUTE);
    assert.equal(sim.regions.size, 1);
  });

  it("leave a region with load alone, and take one with a trickle", async () => {
    const { sim, left, right } = await threeRegions({ mergeAfterMs: 2 * MINUTE });
    for (let i = 0; i < 40; i++) {
      hear(sim, left, { keysRead: 500, intervalEnd: 5000 });
      if (sim.regions.has(right.regionId)) hear(sim, right, { keysWritten: 5, intervalEnd: 5000 });
      await sim.time.advance(5000);
    }
    assert.deepEqual(
      inOrder(sim).map(({ startKey }) => startKey),
      ["", "k0001"],
    );
  });

  it("leave a region alone that is read only through its followers", async () => {
    const { sim, stores, left } = await threeRegions({ mergeAfterMs: 2 * MINUTE });
    const stats = { intervalEnd: 5000, followerReads: [{ regionId: left.regionId, keysRead: 500 }] };
    for (let i = 0; i < 40; i++) {
      sim.leading.heartbeats.onMessage(stores[5]!.storeId, overWire(StoreToPd, { stats }));
      await sim.time.advance(5000);
    }
    assert.deepEqual([sim.regions.size, left.endKey], [2, "k0001"]);
  });

  for (const off of [{ mergeLimit: 0 }, { mergeMaxBytes: MIB - 1 }, { mergeMaxKeys: 10 }, { schedulingPaused: true }])
    it(`do not happen with ${JSON.stringify(off)}`, async () => {
      const { sim } = await threeRegions({ mergeAfterMs: 2 * MINUTE });
      sim.leading.cluster.settings = { ...sim.leading.cluster.settings, ...off };
      await sim.time.advance(3 * MINUTE);
      assert.equal(sim.regions.size, 3);
    });

  it("never swing with splits, however small regions have to be @slow", async () => {
    const { sim } = await VirtualCluster.of(3, { regionMaxBytes: 4096, mergeAfterMs: 1000 }, 70_000);
    await sim.time.advance(MINUTE);
    assert.deepEqual([sim.regions.size, sim.executed.get(StepKind.MERGE)], [34, undefined]);
    const splits = sim.executed.get(StepKind.SPLIT);
    resize(sim, 900, 9);
    await sim.time.advance(2 * MINUTE);
    assert.ok(sim.regions.size <= 17 && inOrder(sim).every(({ size }) => size <= 3072));
    assert.equal(sim.executed.get(StepKind.SPLIT), splits);
  });

  it("give way to a request for the target", async () => {
    const { sim, stores, left, middle, right, move } = await threeRegions({ mergeAfterMs: 2 * MINUTE });
    await move(middle, 1, 3);
    while (sim.leading.operations.countOf("merge") === 0) await sim.time.advance(20);
    assert.equal(sim.leading.operations.of(middle.regionId)?.kind, "merge");
    await ask(sim, { kind: "replace-peer", regionId: middle.regionId, fromStoreId: stores[0]!.storeId });
    assert.match(endOf(sim), /^replaced/);
    assert.deepEqual(
      [left, right].flatMap(({ regionId }) => sim.leading.operations.of(regionId) ?? []),
      [],
    );
  });
});
