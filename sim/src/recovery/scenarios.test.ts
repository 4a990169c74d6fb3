/** Recoveries at exact moments, including those at which TiKV's and CockroachDB's have failed. */
import assert from "node:assert/strict";
import { createAdmin, createClient } from "@rhea/client";
import { Command, CommandKind, EntryPayload } from "@rhea/proto";
import { createSimContext } from "../world/context.js";
import { leaders } from "../world/world-checks.js";
import { RecoveryCluster, type SupervisedStore } from "./recovery-cluster.js";

async function start() {
  const site = new RecoveryCluster(createSimContext(1));
  await site.grow(3);
  const client = createClient({ pd: site.pd, timeoutMs: 10_000 }, site.process("client").env);
  const regionIds = () => leaders(site.stores).map(({ regionId }) => regionId);
  await site.finish(Promise.all([client.put("a", "1"), client.put("z", "2")]));
  return {
    site,
    client,
    regionIds,
    split: () => site.finish(site.admin.addOperation({ kind: "split", regionId: regionIds()[0]!, splitKey: "m" })),
    recover: () => site.finish(site.admin.recover({ lost: site.lost.map(({ node }) => node) })),
    async checkData() {
      assert.deepEqual((await site.finish(client.multiGet(["a", "z"]))).map(String), ["1", "2"]);
      await site.finish(Promise.all([client.put("b", ""), client.put("y", "")]));
    },
  };
}

/** When a leader commits this command, only the follower with the longest logs survives. It has not applied the command. */
function loseQuorumAt(site: RecoveryCluster, kind: CommandKind): void {
  const logged = ({ engine }: SupervisedStore): number =>
    [...engine!.recoveryParts().log.groups()].reduce((sum, { lastIndex }) => sum + lastIndex, 0);
  site.onEntries = (leader, entries) => {
    const payloads = entries.filter(({ type, data }) => type === "normal" && data.length > 0);
    const commands = payloads.flatMap(({ data }) => EntryPayload.decode(data.subarray(1)).commands);
    if (!commands.some((bytes) => Command.decode(bytes).kind === kind)) return;
    site.onEntries = undefined;
    const [behind] = site.stores.filter((store) => store !== leader).sort((a, b) => logged(a) - logged(b));
    site.lose([leader, behind!]);
  };
}

/** Starts a recovery, and kills it when the stores restart into recovery mode. */
async function interruptAfterEnter(site: RecoveryCluster, fromCopies = false): Promise<void> {
  const { env, kill } = site.process("rheactl");
  void createAdmin({ pd: site.pd }, env).recover({ lost: site.lost.map(({ node }) => node), fromCopies });
  for (let ms = 0; ms < 20_000 && !site.stores[0]!.running?.recovery.isRestarting; ms += 10) await site.pass(10);
  await site.pass(30);
  kill();
  await site.until("not entered", () =>
    site.stores.every(({ running }) => running?.recovery.isActive) ? "" : "waiting",
  );
}

/** The store cannot reach PD afterwards, so it stays up as stale. */
async function rollBack(site: RecoveryCluster, store: SupervisedStore, write: () => Promise<unknown>): Promise<void> {
  const restore = store.disk.image("blocks");
  await site.finish(write());
  await site.pass(7_000);
  store.crash();
  restore();
  site.sim.partitions.isolate("pd1", [store.node]);
  store.start();
  await site.pass(2_000);
}

describe("a forced recovery", () => {
  it("recovers the child of an unapplied split (cockroachdb/cockroach#74630)", async () => {
    const world = await start();
    loseQuorumAt(world.site, CommandKind.CMD_SPLIT);
    await world.split();
    assert.equal((await world.recover()).regions.length, 1);
    await world.checkData();
    assert.equal(world.regionIds().length, 2);
  });

  const MERGES = [
    ["completes a merge whose commit is unapplied (tikv/tikv#12627)", CommandKind.CMD_MERGE_COMMIT, 1],
    ["cancels a merge whose source is frozen (tikv/tikv#15580)", CommandKind.CMD_MERGE_PREPARE, 2],
  ] as const;
  for (const [title, kind, regionsAfter] of MERGES) {
    it(title, async () => {
      const world = await start();
      const { site } = world;
      await world.split();
      await site.pass(3_000);
      loseQuorumAt(site, kind);
      await site.finish(site.admin.merge(world.regionIds()[0]!));
      await site.until("no merge", () => (site.lost.length > 0 ? "" : "waiting"));
      assert.equal((await world.recover()).regions.length, 2);
      await world.checkData();
      assert.equal(world.regionIds().length, regionsAfter);
      await site.grow(3);
    });
  }

  it("keeps two lost stores from forming a second quorum (cockroachdb/cockroach#74134)", async () => {
    const world = await start();
    const { site } = world;
    site.lose(site.stores.slice(1));
    await world.recover();
    const reachPd = site.sim.partitions.isolate("pd1", ["s2", "s3"]);
    const reachSurvivor = site.sim.partitions.isolate("s1", ["s2", "s3"]);
    for (const store of site.lost) store.start();
    await site.pass(5_000);
    assert.equal(leaders(site.lost).length, 0);
    reachSurvivor();
    await site.until("not rejected", () => (site.lost.some(({ engine }) => engine) ? "running" : ""));
    reachPd();
    await site.until("not stopped", () => (site.lost.some(({ isUp }) => isUp) ? "up" : ""));
    for (const { refusal } of site.lost) assert.match(refusal!.message, /declared lost/);
    await world.checkData();
  });

  it("serves nothing between a reset and the raise of its counters, even after a crash", async () => {
    const world = await start();
    const { site, client } = world;
    site.lose(site.stores.slice(1));
    const { env, kill } = site.process("rheactl");
    site.onEntries = (_store, entries) => {
      if (entries.some(({ term }) => term >= 2 ** 32)) kill();
    };
    void createAdmin({ pd: site.pd }, env).recover({ lost: ["s2", "s3"] });
    await site.until("no reset", () => (leaders(site.stores)[0]?.descriptor.peers.length === 1 ? "" : "waiting"));
    site.onEntries = undefined;
    site.stores[0]!.crash();
    site.stores[0]!.start();
    await assert.rejects(site.finish(client.getSequence("n", 1)), { code: "DEADLINE_EXCEEDED" });
    await assert.rejects(site.finish(site.admin.abortRecovery()), /cannot abort: the recovery may already/);
    const { sequenceMargin } = await world.recover();
    assert.equal((await site.finish(client.getSequence("n", 1))).start, sequenceMargin);
    assert.equal((await world.recover()).isNeeded, false);
  });

  it("combines a replica that missed a split with the child that moved to another store", async () => {
    const world = await start();
    const { site, client } = world;
    await site.finish(site.admin.setClusterConfig({ regionBalanceLimit: 0, scatterLimit: 0 }));
    await site.grow(4);
    const [behind, second, third] = site.stores;
    behind!.kill();
    await site.pass(3_000);
    await world.split();
    await site.pass(3_000);
    const move = { kind: "replace-peer", regionId: world.regionIds()[1]!, fromStoreId: behind!.storeId } as const;
    await site.finish(Promise.all([site.admin.addOperation(move), client.put("n", "newer")]));
    await site.pass(3_000);
    site.lose([second!, third!]);
    const withoutParent = site.admin.recover({ lost: ["s1", "s2", "s3"] });
    await assert.rejects(site.finish(withoutParent), /no surviving region holds the keys from "" to "m"/);
    behind!.start();
    assert.equal((await world.recover()).regions.length, 2);
    await site.grow(3);
    await world.checkData();
    assert.equal(String(await site.finish(client.get("n"))), "newer");
  });

  it("refuses wrong stores and margins", async () => {
    const { site } = await start();
    const { admin } = site;
    await assert.rejects(site.finish(admin.recover({ lost: ["s1"] })), /s1 is running/);
    await assert.rejects(site.finish(admin.recover({ lost: ["s9"] })), { code: "NOT_FOUND" });
    await assert.rejects(admin.recover({ revisionMargin: 0 }), { code: "INVALID_ARGUMENT" });
    site.lose(site.stores.slice(1));
    await assert.rejects(site.finish(admin.recover({ lost: ["s2"] })), /s3 does not answer/);
    assert.equal(site.stores[0]!.running?.recovery.isActive, false);
  });

  it("tells lost disks from silent stores, and marks the tombstones for the operator", async () => {
    const { site, recover } = await start();
    site.lose(site.stores.slice(1));
    await site.finish(site.admin.reportDiskLost(site.lost[0]!.storeId, { reason: "test" }));
    assert.deepEqual(
      (await recover()).stores.flatMap(({ name, isDiskLost }) => (isDiskLost ? name : [])),
      ["s2"],
    );
    site.members[0]!.crash();
    site.members[0]!.start();
    const stores = await site.finish(site.admin.stores({ includeTombstones: true }));
    assert.equal(stores.filter(({ drainOrigin }) => drainOrigin === "recovery").length, 2);
  });

  it("resets nothing for a stale store that no quorum needs", async () => {
    const { site, client, recover } = await start();
    await rollBack(site, site.stores[2]!, () => client.put("k", ""));
    const { isNeeded, regions, stores } = await recover();
    assert.deepEqual([isNeeded, regions, stores.map(({ state }) => state).sort()], [false, [], ["stale", "up", "up"]]);
  });

  it("refuses a plan that has grown since it was confirmed", async () => {
    const { site } = await start();
    const confirmed = await site.finish(site.admin.planRecovery());
    await assert.rejects(site.finish(site.admin.recover({ confirmed, fromCopies: true })), /grown.*all regions/);
    site.lose(site.stores.slice(1));
    const lost = ["s2", "s3"];
    await assert.rejects(site.finish(site.admin.recover({ confirmed, lost })), /grown.*region \d+/);
    assert.equal(site.stores[0]!.running?.recovery.isActive, false);
    await site.finish(site.admin.recover({ lost, confirmed: await site.finish(site.admin.planRecovery({ lost })) }));
  });

  it("can be aborted before its commit, and the lost stores may then return", async () => {
    const world = await start();
    const { site } = world;
    site.lose(site.stores.slice(1));
    await interruptAfterEnter(site);
    const { aborted, unreachable } = await site.finish(site.admin.abortRecovery());
    assert.deepEqual([aborted, unreachable.toSorted()], [["s1"], ["s2", "s3"]]);
    site.lost[0]!.start();
    await world.checkData();
  });

  it("still rejects a stale disk after an abort", async () => {
    const world = await start();
    const { site, client } = world;
    await site.finish(site.admin.setClusterConfig({ repair: "operator" }));
    await rollBack(site, site.stores[2]!, () => client.put("k", ""));
    await interruptAfterEnter(site, true);
    await site.finish(site.admin.abortRecovery());
    site.sim.partitions.healAll();
    await site.until("not rejected", () => (site.stores[2]!.refusal ? "" : "running"));
    await world.checkData();
  });
});
