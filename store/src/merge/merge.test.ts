import assert from "node:assert/strict";
import { Durations, RheaError, errorFromWire, silentLogger } from "@rhea/common";
import {
  Command,
  CommandKind,
  KvMethods,
  MergeMethods,
  MergeOrder,
  type KvResult,
  ReadKind,
  StepKind,
  OperationStep,
  type StepResultInit,
} from "@rhea/proto";
import { descriptorToProto } from "../format/descriptor.js";
import { sessionRange, batchMarkerKey, BATCH_MARKER_RANGE, sequenceOfKey } from "../format/keys.js";
import type { MergeAttempt } from "../format/merge-state.js";
import { attemptToProto } from "../format/merge-record.js";
import { openBatchMarkers } from "../overlay/batch-markers.js";
import { RegionReports } from "../pd-client/region-reports.js";
import { StepExecutor } from "../pd-client/step-executor.js";
import { admitCommand } from "../service/admit.js";
import { createStoreMetrics } from "../status/metrics.js";
import { bytes, refused } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { VirtualStores } from "../testing/virtual-stores.js";
import { propose } from "./merge-store.js";
import type { StoreEngineOptions } from "../base/api.js";

const { CMD_MERGE_PREPARE, CMD_MERGE_COMMIT, CMD_MERGE_ROLLBACK, CMD_MERGE_REFUSE, CMD_MERGE_RESERVE } = CommandKind;
const ALL = [1, 2, 3];
const APART = "1[,m) 2[m,)";

/**
 * Regions 1 and 2, or more, led by store 1; each of the two has a key. Logs are cut soon, so that who is away needs a
 * snapshot.
 */
async function twoRegions(seed = 1, ...more: string[]): Promise<VirtualStores> {
  const stores = await new VirtualStores(seed, { maxLogEntries: 8 }).begin("m", ...more);
  await stores.put(1, "a", "left");
  await stores.put(2, "n", "right");
  return stores;
}

/** Region 1 is about to commit its merge with region 2, and has heard from all stores. */
async function untilCommitIsProposed(stores: VirtualStores): Promise<void> {
  await stores.beginMerge(1, 2);
  const isProposed = () => stores.replica(2, 1).isFrozen && stores.replica(1, 1).proposals.unappliedBytes > 0;
  await stores.time.until("the commit", isProposed);
}

/** Region 2 is frozen everywhere for region 1, whose leader has not heard that of store 3, which is cut off. */
async function untilFrozenUnheard(stores: VirtualStores): Promise<MergeAttempt> {
  await stores.beginMerge(1, 2);
  await stores.time.until("the prepare", () => ALL.every((storeId) => stores.replica(2, storeId).isFrozen));
  stores.isolate(3);
  await stores.time.advance(100);
  return stores.replica(1, 1).mergeState ?? assert.fail("the merge is over");
}

/** Has the log of a region cut behind what a store that is away has. */
async function outrun(stores: VirtualStores, regionId: number, key: string): Promise<void> {
  for (let i = 0; i < 40; i++) await stores.put(regionId, key, "busy");
  await stores.time.advance(35_000);
  await stores.put(regionId, key, "busy");
  await stores.time.advance(2_000);
}

describe("a merge", function () {
  this.timeout(60_000);

  it("stops a replica that would get keys which neither region has there", async () => {
    const stores = await twoRegions();
    await untilCommitIsProposed(stores);
    const target = stores.replica(1, 2);
    target.overrideDescriptor({ ...target.descriptor, end: "g" });
    await stores.time.until("it stops", () => target.fault !== undefined);
    assert.match(target.fault?.message ?? "", /does not have the same keys as region 1 .* and region 2/);
    assert.equal(target.descriptor.end, "g");
  });

  for (const [target, source] of [
    [1, 2],
    [2, 1],
  ] as const) {
    it(`gives region ${target} the keys of region ${source}, a version and a revision above both, and clears nothing`, async () => {
      const stores = await twoRegions();
      await stores.lead(source, 2);
      const session = { clientId: Buffer.alloc(16, 1), seq: 1, lowestOutstanding: 1, issuedAt: 1 };
      const { revision } = await stores.put(source, source === 1 ? "b" : "o", "more", session);
      await stores.merge(target, source);
      await stores.becomes(`${target}[,)`);
      assert.deepEqual([await stores.get(target, "a"), await stores.get(target, "n")], ["left", "right"]);
      assert.equal((await stores.put(target, "z", "new")).revision, revision + 2);
      await stores.verify(target);
      for (const storeId of ALL) {
        const engine = stores.engine(storeId);
        assert.deepEqual(stores.replica(target, storeId).descriptor.epoch, { confVer: 1, version: 3 });
        assert.deepEqual([engine.retained.list(), engine.pendingClears, engine.wasDestroyed(source)], [[], 0, true]);
        assert.deepEqual(await stores.kv(storeId).iterate(sessionRange(source)).next(1), []);
        assert.deepEqual(engine.merges.counts, { merged: 1, rolledBack: 0 });
      }
      await stores.restart(...ALL);
      await stores.becomes(`${target}[,)`);
    });
  }

  it("is a step of PD, and both leaders report it while it lasts, also where the groups were quiesced", async () => {
    const stores = await twoRegions();
    await stores.time.advance(5_000);
    const engine = stores.engine(1);
    assert.equal(engine.host.stats().quietGroups, 2);
    const [reports, results] = [new RegionReports(engine, stores.time.clock), [] as StepResultInit[]];
    const told = () => [...reports.full()].map(({ region, mergingWith }) => [region?.regionId, mergingWith]);
    const { epoch } = stores.replica(1, 1).descriptor;
    const step = {
      kind: StepKind.MERGE,
      regionId: 1,
      epoch,
      source: descriptorToProto(stores.replica(2, 1).descriptor),
    };
    const executor = new StepExecutor(engine, silentLogger, (result) => results.push(result));
    executor.start(OperationStep.decode(OperationStep.encode(step).finish()));
    await stores.time.until("the prepare", () => stores.replica(2, 1).isFrozen);
    assert.deepEqual(told(), [
      [1, 2],
      [2, 1],
    ]);
    await stores.time.until("the result", () => results.length > 0, 500);
    assert.deepEqual([results[0]?.error, told()], [null, [[1, 0]]]);
  });

  it("is refused for regions that are no neighbours, have other members, or have changed", async () => {
    const stores = await twoRegions(1, "t");
    const refusal = async (sourceId: number) =>
      String(await stores.time.finish((await stores.beginMerge(1, sourceId)).outcome));
    assert.match(await refusal(3), /not neighbours/);
    const before = stores.replica(2, 1).descriptor;
    await stores.at(2, (leader) => leader.removePeer(23));
    assert.match(await refusal(2), /same stores .* \[1, 2, 3\] and \[1, 2\]/);
    await refused(stores.time.finish((await stores.leader(1)).merge(before)), "EPOCH_NOT_MATCH");
    assert.equal(stores.shape(1), "1[,m) 2[m,t) 3[t,)");
  });

  it("takes none of its commands from a client", async () => {
    for (const [name, kind] of Object.entries(CommandKind).filter(([one]) => one.startsWith("CMD_MERGE_"))) {
      const answer = admitCommand(Command.encode({ kind }).finish(), undefined, {} as StoreEngineOptions);
      assert.equal(answer instanceof RheaError && answer.code, "PERMISSION_DENIED", name);
    }
  });

  it("never freezes the source while a store is down, and frees both for its repair within seconds @slow", async () => {
    const stores = await twoRegions();
    stores.crash(3);
    const { outcome } = await stores.beginMerge(1, 2);
    await stores.time.until("the refusal", () => stores.shape(1) !== "1[,m) 2[m,)");
    await stores.time.advance(2_000);
    assert.equal(stores.shape(1), "1[,m)reserved 2[m,)");
    assert.match(String(await stores.time.finish(outcome, 3_000)), /taken back: .* store 3/);
    for (const regionId of [1, 2]) await stores.at(regionId, (leader) => leader.removePeer(10 * regionId + 3));
    await stores.merge(1, 2);
    await stores.becomes("1[,)", [1, 2]);
    // Its replica of region 2 has no quorum left to ask.
    await stores.start(3);
    await stores.becomes("1[,m)", [3]);
  });

  it("waits for learners too @slow", async () => {
    const stores = await twoRegions();
    await stores.start(4);
    for (const regionId of [1, 2])
      await stores.at(regionId, (leader) => leader.addPeer({ peerId: 10 * regionId + 4, storeId: 4, role: "learner" }));
    await stores.time.advance(3_000);
    stores.isolate(4);
    assert.match(String(await stores.time.finish((await stores.beginMerge(1, 2)).outcome)), /taken back: .* store 4/);
    stores.net.heal();
    await stores.time.advance(3_000);
    await stores.merge(1, 2);
    await stores.becomes("1[,)", [...ALL, 4]);
    await stores.verify(1);
  });

  it("lets the snapshot of a new peer of its source be installed, whose range was claimed before the reservation", async () => {
    const stores = await twoRegions();
    await stores.start(4);
    await stores.at(1, (leader) => leader.addPeer({ peerId: 14, storeId: 4, role: "learner" }));
    await stores.time.advance(3_000);
    await stores.at(2, (leader) => leader.addPeer({ peerId: 24, storeId: 4, role: "learner" }));
    await stores.time.until("the claim", () => stores.engine(4).internal(2) !== undefined);
    // As if store 4 had not answered when the leader asked whether all replicas had landed.
    const [target, source] = [stores.replica(1, 1), stores.replica(2, 1).descriptor];
    void propose(target, CMD_MERGE_RESERVE, { target: target.descriptor, source, attempt: 0 });
    await stores.time.until("the reservation", () => stores.replica(1, 4).mergeState !== undefined);
    assert.equal(stores.replica(2, 4).state, "awaiting");
    await stores.becomes("1[,)", [...ALL, 4]);
    await stores.verify(1);
  });

  for (const leader of [1, 4])
    it(`is to be asked for again while the source's new voter on store 4 still loads its snapshot, and store ${leader} leads @slow`, async () => {
      const stores = await twoRegions();
      await stores.start(4);
      const move = async (regionId: number) => {
        const peer = { peerId: 10 * regionId + 4, storeId: 4 };
        await stores.at(regionId, (region) => region.addPeer({ ...peer, role: "learner" }));
        await stores.time.advance(3_000);
        await stores.at(regionId, (region) => region.addPeer({ ...peer, role: "voter" }));
      };
      await move(1);
      await stores.lead(1, leader);
      // Raft counts a peer as caught up once its snapshot is staged, so PD goes on before the rows have landed.
      let land = (): void => undefined;
      stores.replica(1, 4).context.merges.freeRange = () => new Promise((resolve) => (land = resolve));
      await move(2);
      assert.equal(stores.replica(2, 4).state, "awaiting");
      const progress = stores.replica(2, 1).node?.status().progress;
      assert.ok(progress?.some(({ peerId, isCaughtUp }) => peerId === 24 && isCaughtUp));
      const outcome = await stores.time.finish((await stores.beginMerge(1, 2)).outcome);
      assert.ok(outcome instanceof RheaError && outcome.retryable, String(outcome));
      land();
      await stores.time.advance(1_000);
      await stores.merge(1, 2);
      await stores.becomes("1[,)", [...ALL, 4]);
    });

  describe("whose source is frozen", () => {
    it("lets the target serve, and no replica of the source, however stale a read may be", async () => {
      const stores = await twoRegions();
      await untilFrozenUnheard(stores);
      const read = { kind: ReadKind.READ_GET, key: bytes("n") };
      for (const storeId of ALL) {
        const source = stores.engine(storeId).region(2)!;
        await refused(stores.time.finish(source.read({ ...read, stale: true })), "LEADER_NOT_AVAILABLE");
      }
      const source = await stores.leader(2);
      await refused(stores.time.finish(source.read(read)), "LEADER_NOT_AVAILABLE");
      await refused(source.execute({ kind: CommandKind.CMD_DELETE, key: bytes("n") }), "LEADER_NOT_AVAILABLE");
      await stores.put(1, "a", "served");
      assert.equal(stores.shape(1), "1[,m)reserved 2[m,)frozen");
    });

    it("is not changed by what was proposed behind the prepare, not even in its time", async () => {
      const stores = await twoRegions();
      const source = stores.replica(2, 1);
      const merge = { target: stores.replica(1, 1).descriptor, source: source.descriptor, attempt: 99 };
      const prepared = propose(source, CMD_MERGE_PREPARE, merge);
      const late = refused(
        (await stores.leader(2)).execute({ kind: CommandKind.CMD_DELETE, key: bytes("n") }),
        "LEADER_NOT_AVAILABLE",
      );
      await stores.time.finish(Promise.all([prepared, late]));
      const before = [source.time.timestamp, source.revision];
      await stores.time.advance(500);
      await refused(
        stores.time.finish(propose(source, CMD_MERGE_ROLLBACK, { ...merge, attempt: 98 })),
        "OPERATION_REFUSED",
      );
      assert.deepEqual([source.time.timestamp, source.revision, source.isFrozen], [...before, true]);
    });

    it("refuses splits and changes of members in both logs", async () => {
      const stores = await twoRegions();
      await untilFrozenUnheard(stores);
      for (const [regionId, key] of [
        [1, "c"],
        [2, "p"],
      ] as const) {
        const leader = await stores.leader(regionId);
        await assert.rejects(stores.time.finish(leader.split(bytes(key), 9, [91, 92, 93])), /merg/);
        await assert.rejects(stores.time.finish(leader.removePeer(10 * regionId + 3)));
        assert.deepEqual(leader.descriptor.epoch, { confVer: 1, version: 2 });
      }
    });

    it("is rolled back without the missing store, whose frozen replica is no leftover; late commands of it change nothing @slow", async () => {
      const stores = await twoRegions();
      const merge = await untilFrozenUnheard(stores);
      await stores.time.until("the refusal", () => stores.replica(1, 1).mergeState?.state === "refused");
      await refused(stores.time.finish(propose(stores.replica(1, 1), CMD_MERGE_COMMIT, merge)), "OPERATION_REFUSED");
      await stores.becomes(APART, [1, 2]);
      for (const [regionId, kind] of [
        [2, CMD_MERGE_PREPARE],
        [2, CMD_MERGE_ROLLBACK],
        [1, CMD_MERGE_COMMIT],
        [1, CMD_MERGE_REFUSE],
      ] as const)
        await refused(stores.time.finish(propose(stores.replica(regionId, 1), kind, merge)), "OPERATION_REFUSED");
      await outrun(stores, 1, "b");
      await outrun(stores, 2, "o");
      assert.equal(stores.shape(3), "1[,m)reserved 2[m,)frozen");
      stores.net.heal();
      await stores.becomes(APART);
      assert.deepEqual([stores.engine(3).merges.staleReplicas.collected, stores.engine(3).retained.list()], [0, []]);
      await stores.merge(1, 2);
      await stores.verify(1);
    });
  });

  it("ends the source's epoch when it is rolled back before the prepare, so that a late one fails", async () => {
    const stores = await twoRegions();
    stores.isolate(3);
    const { outcome } = await stores.beginMerge(1, 2);
    await stores.time.until("the reservation", () => stores.replica(1, 1).mergeState !== undefined);
    const merge = stores.replica(1, 1).mergeState!;
    await stores.time.finish(outcome);
    await refused(stores.time.finish(propose(stores.replica(2, 1), CMD_MERGE_PREPARE, merge)), "OPERATION_REFUSED");
  });

  it("and a split of its source at once: the split wins, and the merge is rolled back", async () => {
    const stores = await twoRegions();
    const { outcome } = await stores.beginMerge(1, 2);
    await stores.split(2, "t", 3);
    assert.match(String(await stores.time.finish(outcome)), /taken back: the source has changed/);
    await stores.becomes("1[,m) 2[m,t) 3[t,)");
  });

  for (const [name, first, second] of [
    ["of one source", [1, 2], [3, 2]],
    ["into each other", [1, 2], [2, 1]],
    ["in a chain", [1, 2], [2, 3]],
    ["into one target", [2, 1], [2, 3]],
  ] as const) {
    it(`and a second one ${name} leave one owner for each key, whenever the second begins @slow`, async () => {
      for (let delayMs = 0; delayMs <= 30; delayMs += 10) {
        const stores = await twoRegions(delayMs, "t");
        await stores.lead(3, 3);
        // As reserved by a leader that has not heard of the first: only the logs stand in its way.
        const late = {
          target: stores.replica(second[0], 1).descriptor,
          source: stores.replica(second[1], 1).descriptor,
          attempt: 0,
        };
        const proposer = stores.replica(second[0], second[0] === 3 ? 3 : 1);
        await stores.beginMerge(first[0], first[1]);
        await stores.time.advance(delayMs);
        propose(proposer, CMD_MERGE_RESERVE, late).catch(() => undefined);
        await stores.time.advance(8_000);
        await stores.becomes(stores.shape(1).replace(/[a-z]{6,}/g, ""));
        const regions = stores.engine(1).regions();
        assert.deepEqual(
          ["", ...regions.map(({ descriptor }) => descriptor.end)],
          [...regions.map(({ descriptor }) => descriptor.start), ""],
        );
        for (const { regionId } of regions) await stores.verify(regionId);
      }
    });
  }

  for (const victims of [[1], [3], ALL]) {
    it(`ends one way on all stores after a loss of power on store ${victims.join(", ")} in each of its states @slow`, async () => {
      const seen = new Set<string>();
      for (let changes = 1, isOver = false; !isOver; changes++) {
        const stores = await twoRegions(changes);
        const engine = stores.engine(victims[0]!);
        const stateOf = () =>
          stores.shape(engine.storeId) +
          ([...engine.internals()].every((one) => one.isRecordDurable) ? "" : " unsynced");
        const states = new Set([stateOf()]);
        await stores.beginMerge(1, 2);
        await stores.time.until("the next state", () => states.add(stateOf()).size > changes || stateOf() === "1[,)");
        isOver = stateOf() === "1[,)";
        seen.add(stateOf());
        await stores.restart(...victims);
        await stores.time.advance(10_000);
        const isMerged = stores.shape(1) === "1[,)";
        await stores.becomes(isMerged || isOver ? "1[,)" : APART);
        assert.deepEqual([await stores.get(1, "a"), await stores.get(isMerged ? 1 : 2, "n")], ["left", "right"]);
        await stores.verify(1);
      }
      for (const state of ["1[,m)reserved 2[m,)", "1[,m)reserved 2[m,)frozen", "1[,) 2[m,)frozen"])
        assert.ok(seen.has(state) && seen.has(`${state} unsynced`), state);
    });
  }

  it("is still rolled back when all stores lose power after the refusal", async () => {
    const stores = await twoRegions();
    await untilFrozenUnheard(stores);
    await stores.time.until("the refusal", () => stores.replica(1, 1).mergeState?.state === "refused");
    await stores.restart(...ALL);
    stores.net.heal();
    await stores.becomes(APART);
    await stores.put(2, "n", "thawed");
  });

  describe("that a store misses", () => {
    async function missedByStore3(): Promise<VirtualStores> {
      const stores = await twoRegions();
      await untilCommitIsProposed(stores);
      stores.crash(3);
      await stores.becomes("1[,)", [1, 2]);
      await stores.put(1, "n", "merged");
      return stores;
    }

    it("is applied there from the log, however long its source has been alone", async () => {
      const stores = await missedByStore3();
      // Store 3 hears nothing of the target, whose leader it cannot reach, but of the source's end.
      stores.net.cut("store-1", "store-3");
      await stores.start(3);
      await stores.time.advance(8_000);
      assert.equal(stores.shape(3), "1[,m)reserved 2[m,)frozen");
      stores.net.heal();
      await stores.becomes("1[,)");
      assert.equal(stores.engine(3).merges.counts.merged, 1);
      await stores.verify(1);
    });

    for (const [key, shape] of [
      [undefined, "1[,)"],
      ["t", "1[,t) 3[t,)"],
      ["m", "1[,m) 3[m,)"],
      ["c", "1[,c) 3[c,)"],
    ] as const) {
      it(`is passed in snapshots, which leave ${shape}`, async () => {
        const stores = await missedByStore3();
        if (key !== undefined) await stores.split(1, key, 3);
        await outrun(stores, 1, "b");
        await stores.start(3);
        await stores.becomes(shape);
        await stores.time.advance(3_000);
        assert.deepEqual(
          [stores.engine(3).merges.counts.merged, stores.engine(3).merges.staleReplicas.collected],
          [0, 1],
        );
        for (const { regionId } of stores.engine(3).regions()) await stores.verify(regionId);
      });
    }

    it("is passed in a snapshot also when the power fails while that is installed @slow", async () => {
      const stores = await missedByStore3();
      await stores.split(1, "t", 3);
      await outrun(stores, 1, "b");
      await stores.start(3);
      for (const isThere of [
        () => stores.engine(3).wasDestroyed(2),
        () => stores.replica(1, 3).exclusive !== undefined,
      ]) {
        await stores.time.until("the landing", isThere);
        await stores.restart(3);
      }
      await stores.becomes("1[,t) 3[t,)");
      await stores.time.advance(3_000);
      for (const regionId of [1, 3]) await stores.verify(regionId);
    });

    it("leaves nothing there when its peer is removed meanwhile, and a new one can come", async () => {
      const stores = await missedByStore3();
      await stores.at(1, (leader) => leader.removePeer(13));
      await stores.at(1, (leader) => leader.addPeer({ peerId: 93, storeId: 3, role: "learner" }));
      await stores.start(3);
      await stores.becomes("1[,)");
      await stores.time.advance(3_000);
      await stores.verify(1);
      assert.deepEqual(
        stores
          .engine(3)
          .retained.list()
          .map(({ descriptor }) => descriptor.regionId),
        [1, 2],
      );
    });

    it("gives the target's replica up rather than take over a source that is in error", async () => {
      const stores = await twoRegions();
      await untilCommitIsProposed(stores);
      stores.replica(2, 3).reportFault(new RheaError("CORRUPTION", "the test said so"));
      await stores.becomes("1[,)", [1, 2]);
      await stores.time.advance(500);
      assert.deepEqual(
        stores
          .engine(3)
          .faults()
          .map(({ regionId }) => regionId),
        [1, 2],
      );
      assert.equal(stores.shape(3), "1[,m)reserved 2[m,)frozen");
    });
  });

  it("is rolled back when the last replicas of both regions go on by force", async () => {
    const stores = await twoRegions();
    const merge = await untilFrozenUnheard(stores);
    for (const storeId of [2, 3]) stores.crash(storeId);
    await stores.time.advance(3_000);
    const reset = (regionId: number) =>
      stores.time.finish(
        stores
          .replica(regionId, 1)
          .requireNode()
          .resetPeers([{ peerId: 10 * regionId + 1, storeId: 1, role: "voter" }]),
      );
    await reset(1);
    await stores.leader(1);
    await assert.rejects(stores.time.finish(propose(stores.replica(1, 1), CMD_MERGE_COMMIT, merge)), /by force/);
    await reset(2);
    await stores.becomes(APART, [1]);
    await stores.merge(1, 2);
    assert.equal(await stores.get(1, "n"), "right");
  });

  it("is not begun by a store's request alone: nobody would end it", async () => {
    const stores = await twoRegions();
    const merge = attemptToProto({
      target: stores.replica(1, 1).descriptor,
      source: stores.replica(2, 1).descriptor,
      attempt: 7,
    });
    const channel = stores.net.of("other").connect("store-1:1");
    const ask = (storeId: number) =>
      stores.time.finish(
        channel.unary(MergeMethods.Step, { storeId, merge, order: MergeOrder.MERGE_FREEZE }, { timeoutMs: 1_000 }),
      );
    assert.deepEqual([(await ask(1)).frozen, stores.shape(1)], [false, APART]);
    await refused(ask(2), "NOT_FOUND");
  });

  it("has a client of the source told where its keys are now, and is counted", async () => {
    const stores = await twoRegions();
    await stores.merge(1, 2);
    await stores.split(1, "t", 3);
    await stores.restart(1);
    const heard: KvResult[] = [];
    const stream = stores.net.of("client").connect("store-1:1").stream(KvMethods.Operations);
    stream.listen({ onMessage: ({ results }) => heard.push(...results), onClose: () => undefined });
    const operations = [{ id: 1, read: { kind: ReadKind.READ_GET, key: bytes("n") } }];
    stream.send({ hello: { protocolVersion: 1 }, regions: [{ regionId: 2, confVer: 1, version: 2, operations }] });
    await stores.time.until("the answer", () => heard.length > 0);
    const { code, details } = errorFromWire(heard[0]!.error!);
    assert.deepEqual([code, details.currentRegions?.map(({ regionId }) => regionId)], ["EPOCH_NOT_MATCH", [1, 3]]);
    const store = { engine: stores.engine(2), dataDirectory: "/kv", usedSize: () => 0, users: { tenants: [] } };
    const figures = { refusals: new Map(), loopLag: new Durations(), cpuSeconds: () => 0, residentBytes: () => 0 };
    const metrics = await createStoreMetrics(store, createVirtualEnv(), 0, figures)();
    assert.match(metrics, /merges_total{outcome="merged"} 1\n.*"taken_back"} 0/);
    assert.match(metrics, /merging_regions 0/);
  });

  it("lets a removed replica go whose region has since moved to other keys", async () => {
    const stores = await twoRegions();
    stores.crash(3);
    for (const regionId of [1, 2]) await stores.at(regionId, (leader) => leader.removePeer(10 * regionId + 3));
    await stores.merge(2, 1);
    await stores.split(2, "c", 3);
    await stores.start(3);
    await stores.becomes("", [3]);
  });

  it("blames the target for a batch of the source that the engine has lost", async () => {
    const stores = await twoRegions();
    const kv = stores.kv(3);
    // Until the target's size is measured and stored: that must not be in the lost batch.
    await stores.time.advance(5_000);
    await stores.put(2, "o", "lost");
    await stores.time.advance(1_000);
    const [newest] = await kv.iterate({ ...BATCH_MARKER_RANGE, reverse: true }).next(1);
    await stores.merge(1, 2);
    await stores.becomes("1[,)");
    const batch = kv.batch();
    batch.delete(batchMarkerKey(sequenceOfKey(newest!.key)));
    await stores.time.finish(kv.write(batch));
    const { check } = await openBatchMarkers(kv);
    assert.deepEqual(check.kind === "lost" && [...check.regions], [2, 1]);
  });

  it("finds no divergent replica in comparisons that it overtakes @slow", async () => {
    for (let afterMs = 0; afterMs <= 40; afterMs += 10) {
      const stores = await twoRegions(afterMs);
      await stores.put(2, "o", "brief", { ttlMs: 60_000 });
      const { outcome } = await stores.beginMerge(1, 2);
      await stores.time.advance(afterMs);
      const { comparisons } = stores.engine(1);
      await stores.time.finish(Promise.allSettled([comparisons.compare(1), comparisons.compare(2), outcome]));
      await stores.becomes("1[,)");
      await stores.verify(1);
      assert.equal(comparisons.counts.divergent, 0);
    }
  });
});
