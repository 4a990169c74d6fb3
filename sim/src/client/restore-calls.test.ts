/** The calls that restores and recoveries make, against simulated stores and PD. */
import assert from "node:assert/strict";
import { createClient } from "@rhea/client";
import { retryUntilAccepted, regionsOf, splitAt, waitFor, finishCall } from "../merges/merge-context.js";
import { processEnvironment } from "../world/process-environment.js";
import { startSmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";

const RAFT = { tickMs: 100, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 4096 };
const RESTORING = { message: /being restored/ };

async function start(awaitRestore?: () => boolean) {
  const cluster = await startSmallCluster(createSimContext(1), { storeCount: 3, raft: RAFT, awaitRestore });
  const { pd } = cluster;
  const env = processEnvironment(cluster, "c");
  const finish = <T>(call: Promise<T>) => finishCall(cluster, 20_000, call);
  const restartPd = () => {
    cluster.members[0]?.kill();
    cluster.members[0]?.start();
  };
  return {
    cluster,
    finish,
    restartPd,
    client: createClient({ pd }, env),
    restorer: createClient({ pd, forRestore: true }, env),
  };
}

describe("raising counters", function () {
  this.timeout(60_000);

  it("reaches the regions of a range; splits inherit the floor, and merges take the higher one @slow", async () => {
    const { cluster, client, finish } = await start();
    const latest = (...keys: string[]) => finish(Promise.all(keys.map((key) => client.getLatestSequence(key))));
    for (const key of ["c", "e"]) assert.ok(await splitAt(cluster, key));
    await finish(client.raiseCounters({ start: "d", sequenceFloor: 500 }));
    assert.ok(await splitAt(cluster, "g"));
    assert.deepEqual(await latest("a", "c", "e", "g"), [0, 500, 500, 500]);
    const [target, source] = regionsOf(cluster);
    assert.ok(
      await retryUntilAccepted(cluster, () => cluster.admin.merge(source!.regionId, { into: target!.regionId })),
    );
    assert.ok(await waitFor(cluster, 5_000, () => regionsOf(cluster).length === 3));
    assert.deepEqual(await latest("a", "c"), [500, 500]);
  });

  it("never lowers a named sequence, and a reset still restarts at 0", async () => {
    const { client, finish } = await start();
    await finish(client.getSequence("b", 50));
    await finish(
      client.raiseSequences([
        { key: "a", next: 9 },
        { key: "a", next: 3 },
        { key: "b", next: 9 },
      ]),
    );
    await finish(client.raiseCounters({ sequenceFloor: 500 }));
    await finish(client.raiseSequences([{ key: "c", next: 9 }]));
    assert.deepEqual(
      await finish(Promise.all(["a", "b", "c"].map((key) => client.getLatestSequence(key)))),
      [9, 50, 500],
    );
    await finish(client.resetSequence("a"));
    assert.equal(String((await finish(client.sequences().next())).value?.key), "b");
    assert.equal((await finish(client.getSequence("a"))).start, 0);
  });

  it("ends running watches with COMPACTED, and serves new ones", async () => {
    const { client, finish } = await start();
    const watch = async () => (await finish(client.watch({ key: "k" })))[Symbol.asyncIterator]();
    const ended = assert.rejects((await watch()).next(), { code: "COMPACTED" });
    await finish(client.raiseCounters({ revision: 2 ** 51 }));
    await finish(ended);
    const later = await watch();
    await finish(client.put("k", "v"));
    assert.equal((await finish(later.next())).done, false);
  });

  it("moves timestamps forward only", async () => {
    const { client, finish } = await start();
    const physicalMs = async () => Number((await finish(client.getTimestamp())) >> 18n);
    const floorMs = (await physicalMs()) + 60_000;
    for (const ms of [floorMs, 1]) await finish(client.admin.raiseTimestamps(ms));
    assert.ok((await physicalMs()) >= floorMs);
    await assert.rejects(finish(client.admin.raiseTimestamps(2 ** 46)), { code: "INVALID_ARGUMENT" });
  });
});

describe("the restore gate", function () {
  this.timeout(60_000);

  it("admits only the restore's client, also after restarts without PD, and lets waiting calls finish afterwards @slow", async () => {
    const { cluster, client, restorer, finish, restartPd } = await start();
    const { admin } = restorer;
    await finish(admin.beginRestore("one"));
    await finish(restorer.put("k", "restored"));
    await assert.rejects(finish(client.put("k", "v")), RESTORING);
    await assert.rejects(finish(client.getTimestamp()), RESTORING);
    for (const one of [...cluster.members, ...cluster.stores()]) one.kill();
    for (const store of cluster.stores()) store.start();
    assert.equal(String(await finish(restorer.get("k"))), "restored");
    await assert.rejects(finish(client.get("k")), RESTORING);
    restartPd();
    await assert.rejects(finish(admin.beginRestore("two")), { code: "OPERATION_REFUSED" });
    await assert.rejects(finish(admin.endRestore("two")), { code: "OPERATION_REFUSED" });
    await finish(admin.beginRestore("one"));
    await finish(admin.beginRestore("two", { force: true }));
    const waiting = client.get("k");
    for (let i = 0; i < 2; i++) await finish(admin.endRestore("two"));
    assert.equal(String(await finish(waiting)), "restored");
    const { restore, restoredFrom } = await finish(admin.clusterInfo());
    assert.deepEqual([restore, restoredFrom], [null, "two"]);
  });

  it("stops serving a restore's client once another has claimed its keys, also after PD's restart @slow", async () => {
    const { cluster, client, finish, restartPd } = await start();
    const begin = async (prefix: string) => {
      const restoreEpoch = await finish(client.admin.newRestoreEpoch());
      await finish(
        client.admin.claimRestore(restoreEpoch, { start: Buffer.from(prefix), end: Buffer.from(`${prefix}~`) }),
      );
      return createClient({ pd: cluster.pd, restoreEpoch }, processEnvironment(cluster, `run-${restoreEpoch}`));
    };
    const [one, beside] = [await begin("k"), await begin("x")];
    await finish(one.put("k", "one"));
    restartPd();
    const two = await begin("k");
    await finish(Promise.all([two.put("k", "two"), beside.put("x", "beside")]));
    await assert.rejects(finish(one.put("k", "stale")), /no running restore with epoch/);
    await assert.rejects(finish(one.admin.keyspaces.create("a")), /no running restore with epoch/);
    await assert.rejects(finish(one.admin.setClusterConfig({ mergeLimit: 3 })), /superseded/);
    await assert.rejects(finish(one.admin.beginRestore("one")), /superseded/);
    assert.equal(String(await finish(client.get("k"))), "two");
  });

  it("refuses a restoreEpoch that would fence nothing", async () => {
    const { cluster } = await start();
    assert.throws(() => createClient({ pd: cluster.pd, restoreEpoch: 0 }, processEnvironment(cluster, "d")), {
      code: "INVALID_ARGUMENT",
      message: /option restoreEpoch/,
    });
  });

  it("is closed in a cluster created with awaitRestore, until its first restore ends @slow", async () => {
    const { client, finish, restartPd } = await start(() => true);
    await assert.rejects(finish(client.get("k")), RESTORING);
    assert.equal((await finish(client.admin.clusterInfo())).restore?.backup, "");
    await finish(client.admin.beginRestore("one"));
    await finish(client.admin.endRestore("one"));
    restartPd();
    assert.equal((await finish(client.admin.clusterInfo())).restore, null);
    await finish(client.put("k", "v"));
  });

  it("stays open when an existing cluster is given awaitRestore", async () => {
    let awaitRestore = false;
    const { client, finish, restartPd } = await start(() => awaitRestore);
    awaitRestore = true;
    restartPd();
    assert.equal((await finish(client.admin.clusterInfo())).restore, null);
    await finish(client.put("k", "v"));
  });
});
