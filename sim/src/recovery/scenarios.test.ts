/** Recoveries at exact moments, including those at which TiKV's and CockroachDB's have failed. */
import assert from "node:assert/strict";
import { createAdmin, createClient } from "@rhea/client";
import { Command, CommandKind, EntryPayload } from "@rhea/proto";
import { createSimContext } from "../world/context.js";
import { leaders } from "../world/invariants.js";
import { processEnvironment } from "../world/process-environment.js";
import { RecoveryCluster, type SupervisedStore } from "./recovery-cluster.js";

async function start() {
  const cluster = new RecoveryCluster(createSimContext(1));
  await cluster.grow(3);
  const client = createClient({ pd: cluster.pd, timeoutMs: 10_000 }, processEnvironment(cluster.sim, "client"));
  const regionIds = () => leaders(cluster.stores).map(({ regionId }) => regionId);
  await cluster.finish(Promise.all([client.put("a", "1"), client.put("z", "2")]));
  return {
    cluster,
    client,
    regionIds,
    split: () =>
      cluster.finish(cluster.admin.addOperation({ kind: "split", regionId: regionIds()[0]!, splitKey: "m" })),
    recover: () => cluster.finish(cluster.admin.recover({ lost: cluster.lost.map(({ node }) => node) })),
    checkData: async () => {
      assert.deepEqual((await cluster.finish(client.multiGet(["a", "z"]))).map(String), ["1", "2"]);
      await cluster.finish(Promise.all([client.put("b", ""), client.put("y", "")]));
    },
  };
}

/**
 * When a leader commits this command, only the follower with the longest logs survives. It has not applied the command.
 */
function loseQuorumAt(cluster: RecoveryCluster, kind: CommandKind): void {
  const logged = ({ engine }: SupervisedStore): number =>
    [...engine!.recoveryParts().log.groups()].reduce((sum, { lastIndex }) => sum + lastIndex, 0);
  cluster.onEntries = (leader, entries) => {
    const payloads = entries.filter(({ type, data }) => type === "normal" && data.length > 0);
    const commands = payloads.flatMap(({ data }) => EntryPayload.decode(data.subarray(1)).commands);
    if (!commands.some((bytes) => Command.decode(bytes).kind === kind)) return;
    cluster.onEntries = undefined;
    const [behind] = cluster.stores.filter((store) => store !== leader).sort((a, b) => logged(a) - logged(b));
    cluster.lose([leader, behind!]);
  };
}

/** Starts a recovery, and kills it when the stores restart into recovery mode. */
async function interruptAfterEnter(cluster: RecoveryCluster, fromCopies = false): Promise<void> {
  const env = processEnvironment(cluster.sim, "rheactl");
  void createAdmin({ pd: cluster.pd }, env).recover({ lost: cluster.lost.map(({ node }) => node), fromCopies });
  for (let ms = 0; ms < 20_000 && !cluster.stores[0]!.running?.recovery.isRestarting; ms += 10)
    await cluster.advance(10);
  await cluster.advance(30);
  env.kill();
  await cluster.until("not entered", () =>
    cluster.stores.every(({ running }) => running?.recovery.isActive) ? "" : "waiting",
  );
}

/** The store cannot reach PD afterwards, so it stays up as stale. */
async function rollBack(
  cluster: RecoveryCluster,
  store: SupervisedStore,
  write: () => Promise<unknown>,
): Promise<void> {
  const restore = store.disk.image("blocks");
  await cluster.finish(write());
  await cluster.advance(7_000);
  store.crash();
  restore();
  cluster.sim.partitions.isolate("pd1", [store.node]);
  store.start();
  await cluster.advance(2_000);
}

describe("a forced recovery", () => {
  it("does not give the version of a lost write to a later one @slow", async () => {
    const { cluster, client, recover } = await start();
    const rewrite = () => cluster.finish(client.put("a", "2").then(() => client.getEntry("a")));
    const [survivor, ...others] = cluster.stores;
    await cluster.advance(1_000);
    survivor!.crash();
    const { version } = (await rewrite())!;
    cluster.lose(others);
    survivor!.start();
    await cluster.advance(15_000);
    await recover();
    assert.equal(String(await cluster.finish(client.get("a"))), "1");
    for (let i = 0; i < 3; i++) assert.notEqual((await rewrite())!.version, version);
  });

  it("recovers the child of an unapplied split (cockroachdb/cockroach#74630) @slow", async () => {
    const sim = await start();
    loseQuorumAt(sim.cluster, CommandKind.CMD_SPLIT);
    await sim.split();
    assert.equal((await sim.recover()).regions.length, 1);
    await sim.checkData();
    assert.equal(sim.regionIds().length, 2);
  });

  const MERGES = [
    ["completes a merge whose commit is unapplied (tikv/tikv#12627)", CommandKind.CMD_MERGE_COMMIT, 1],
    ["cancels a merge whose source is frozen (tikv/tikv#15580)", CommandKind.CMD_MERGE_PREPARE, 2],
  ] as const;
  for (const [title, kind, regionsAfter] of MERGES) {
    it(title, async () => {
      const sim = await start();
      const { cluster } = sim;
      await sim.split();
      await cluster.advance(3_000);
      loseQuorumAt(cluster, kind);
      await cluster.finish(cluster.admin.merge(sim.regionIds()[0]!));
      await cluster.until("no merge", () => (cluster.lost.length > 0 ? "" : "waiting"));
      assert.equal((await sim.recover()).regions.length, 2);
      await sim.checkData();
      assert.equal(sim.regionIds().length, regionsAfter);
      await cluster.grow(3);
    });
  }

  it("keeps two lost stores from forming a second quorum (cockroachdb/cockroach#74134) @slow", async () => {
    const sim = await start();
    const { cluster } = sim;
    cluster.lose(cluster.stores.slice(1));
    await sim.recover();
    const reachPd = cluster.sim.partitions.isolate("pd1", ["s2", "s3"]);
    const reachSurvivor = cluster.sim.partitions.isolate("s1", ["s2", "s3"]);
    for (const store of cluster.lost) store.start();
    await cluster.advance(5_000);
    assert.equal(leaders(cluster.lost).length, 0);
    reachSurvivor();
    await cluster.until("not rejected", () => (cluster.lost.some(({ engine }) => engine) ? "running" : ""));
    reachPd();
    await cluster.until("not stopped", () => (cluster.lost.some(({ isUp }) => isUp) ? "up" : ""));
    for (const { refusal } of cluster.lost) assert.match(refusal!.message, /declared lost/);
    await sim.checkData();
  });

  it("serves nothing between a reset and the raise of its counters, even after a crash @slow", async () => {
    const sim = await start();
    const { cluster, client } = sim;
    cluster.lose(cluster.stores.slice(1));
    const env = processEnvironment(cluster.sim, "rheactl");
    cluster.onEntries = (_store, entries) => {
      if (entries.some(({ term }) => term >= 2 ** 32)) env.kill();
    };
    void createAdmin({ pd: cluster.pd }, env).recover({ lost: ["s2", "s3"] });
    await cluster.until("no reset", () => (leaders(cluster.stores)[0]?.descriptor.peers.length === 1 ? "" : "waiting"));
    cluster.onEntries = undefined;
    cluster.stores[0]!.crash();
    cluster.stores[0]!.start();
    await assert.rejects(cluster.finish(client.getSequence("n", 1)), { code: "DEADLINE_EXCEEDED" });
    await assert.rejects(cluster.finish(cluster.admin.abortRecovery()), /cannot abort: the recovery may already/);
    const { sequenceMargin } = await sim.recover();
    assert.equal((await cluster.finish(client.getSequence("n", 1))).start, sequenceMargin);
    assert.equal((await sim.recover()).isNeeded, false);
  });

  it("combines a replica that missed a split with the child that moved to another store @slow", async () => {
    const sim = await start();
    const { cluster, client } = sim;
    await cluster.finish(cluster.admin.setClusterConfig({ regionBalanceLimit: 0, scatterLimit: 0 }));
    await cluster.grow(4);
    const [behind, second, third] = cluster.stores;
    behind!.kill();
    await cluster.advance(3_000);
    await sim.split();
    await cluster.advance(3_000);
    const move = { kind: "replace-peer", regionId: sim.regionIds()[1]!, fromStoreId: behind!.storeId } as const;
    await cluster.finish(Promise.all([cluster.admin.addOperation(move), client.put("n", "newer")]));
    await cluster.advance(3_000);
    cluster.lose([second!, third!]);
    const withoutParent = cluster.admin.recover({ lost: ["s1", "s2", "s3"] });
    await assert.rejects(cluster.finish(withoutParent), /no surviving region holds the keys from "" to "m"/);
    behind!.start();
    assert.equal((await sim.recover()).regions.length, 2);
    await cluster.grow(3);
    await sim.checkData();
    assert.equal(String(await cluster.finish(client.get("n"))), "newer");
  });

  it("refuses wrong stores and margins @slow", async () => {
    const { cluster } = await start();
    const { admin } = cluster;
    await assert.rejects(cluster.finish(admin.recover({ lost: ["s1"] })), /s1 is running/);
    await assert.rejects(cluster.finish(admin.recover({ lost: ["s9"] })), { code: "NOT_FOUND" });
    await assert.rejects(admin.recover({ revisionMargin: 0 }), { code: "INVALID_ARGUMENT" });
    cluster.lose(cluster.stores.slice(1));
    await assert.rejects(cluster.finish(admin.recover({ lost: ["s2"] })), /s3 does not answer/);
    assert.equal(cluster.stores[0]!.running?.recovery.isActive, false);
  });

  it("tells lost disks from silent stores, and marks the tombstones for the operator @slow", async () => {
    const { cluster, recover } = await start();
    cluster.lose(cluster.stores.slice(1));
    await cluster.finish(cluster.admin.reportDiskLost(cluster.lost[0]!.storeId, { reason: "test" }));
    assert.deepEqual(
      (await recover()).stores.flatMap(({ name, isDiskLost }) => (isDiskLost ? name : [])),
      ["s2"],
    );
    cluster.members[0]!.crash();
    cluster.members[0]!.start();
    const stores = await cluster.finish(cluster.admin.stores({ includeTombstones: true }));
    assert.equal(stores.filter(({ drainOrigin }) => drainOrigin === "recovery").length, 2);
  });

  it("resets nothing for a stale store that no quorum needs @slow", async () => {
    const { cluster, client, recover } = await start();
    await rollBack(cluster, cluster.stores[2]!, () => client.put("k", ""));
    const { isNeeded, regions, stores } = await recover();
    assert.deepEqual([isNeeded, regions, stores.map(({ state }) => state).sort()], [false, [], ["stale", "up", "up"]]);
  });

  it("leaves a half-restored cluster closed when PD is rebuilt @slow", async () => {
    const { cluster, client, checkData } = await start();
    await cluster.finish(cluster.admin.beginRestore("point"));
    await cluster.advance(2_000);
    cluster.replacePd();
    await cluster.advance(10_000);
    await cluster.finish(cluster.admin.rebuildRecords({ preview: false }));
    await cluster.advance(5_000);
    await assert.rejects(cluster.finish(client.get("a", { timeoutMs: 2_000 })), /being restored/);
    await cluster.finish(cluster.admin.endRestore("", { force: true }));
    await checkData();
  });

  it("refuses a plan that has grown since it was confirmed @slow", async () => {
    const { cluster } = await start();
    const confirmed = await cluster.finish(cluster.admin.planRecovery());
    await assert.rejects(cluster.finish(cluster.admin.recover({ confirmed, fromCopies: true })), /grown.*all regions/);
    cluster.lose(cluster.stores.slice(1));
    const lost = ["s2", "s3"];
    await assert.rejects(cluster.finish(cluster.admin.recover({ confirmed, lost })), /grown.*region \d+/);
    assert.equal(cluster.stores[0]!.running?.recovery.isActive, false);
    await cluster.finish(
      cluster.admin.recover({ lost, confirmed: await cluster.finish(cluster.admin.planRecovery({ lost })) }),
    );
  });

  it("can be aborted before its commit, and the lost stores may then return @slow", async () => {
    const sim = await start();
    const { cluster } = sim;
    cluster.lose(cluster.stores.slice(1));
    await interruptAfterEnter(cluster);
    const { aborted, unreachable } = await cluster.finish(cluster.admin.abortRecovery());
    assert.deepEqual([aborted, unreachable.toSorted()], [["s1"], ["s2", "s3"]]);
    cluster.lost[0]!.start();
    await sim.checkData();
  });

  it("still rejects a stale disk after an abort @slow", async () => {
    const sim = await start();
    const { cluster, client } = sim;
    await cluster.finish(cluster.admin.setClusterConfig({ repair: "operator" }));
    await rollBack(cluster, cluster.stores[2]!, () => client.put("k", ""));
    await interruptAfterEnter(cluster, true);
    await cluster.finish(cluster.admin.abortRecovery());
    cluster.sim.partitions.healAll();
    await cluster.until("not rejected", () => (cluster.stores[2]!.refusal ? "" : "running"));
    await sim.checkData();
  });
});
