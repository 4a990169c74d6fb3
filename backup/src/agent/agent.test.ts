import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { RheaError, sleep } from "@rhea/common";
import { createRandom } from "@rhea/testkit";
import { nodeObjectCodec, openObjectStore } from "../env-node/index.js";
import { objectCodec } from "../objects/object-codec.js";
import { listBackups, listPoints } from "../repository/list.js";
import { resolvePoint } from "../repository/resolve.js";
import { verifyPoint } from "../repository/verify.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";
import { parseSchedule } from "./schedule.js";

const everyMinute = (afterMs: number) => afterMs + 60_000;

describe("BackupAgent", () => {
  it("writes a manifest a minute while the cluster is idle, and reports the window", async () => {
    const { time, startAgent, names } = archiveFixture();
    const agent = startAgent();
    await time.advance(179_000);
    assert.equal((await names("manifests/")).length, 3);
    assert.deepEqual(agent.status(), {
      earliestRestorableTime: "2023-11-14T22:13:20.000Z",
      latestRestorableTime: "2023-11-14T22:15:20.000Z",
      lastBaseTime: "2023-11-14T22:13:20.000Z",
      lastVerifiedTime: "2023-11-14T22:13:21.000Z",
      completedRounds: 36,
    });
  });

  it("keeps archiving during a slow base, which reuses unchanged ranges", async () => {
    const { time, cluster, repository, store, startAgent } = archiveFixture();
    startAgent({ schedule: everyMinute });
    await time.advance(1_000);
    cluster.onRead = (_region, isFullCopy) => (isFullCopy ? sleep(time.scheduler, 40_000) : undefined);
    for (let i = 0; i < 22; i++) {
      cluster.write("a", String(i));
      await time.advance(5_000);
      assert.deepEqual(await archivedRows(repository), { a: String(i), z: "1" });
    }
    assert.equal((await listBackups(store)).length, 2);
    assert.deepEqual(cluster.copies, ["", "m", ""]);
  });

  it("copies nothing after a restart, and keeps PD's settings while PD is down", async () => {
    const { time, cluster, repository, startAgent } = archiveFixture();
    const first = startAgent();
    await time.advance(1_000);
    await first.stop();
    cluster.write("a", "2");
    const second = startAgent({ readMetadata: () => new Promise(() => undefined) });
    await time.advance(6_000);
    assert.deepEqual(cluster.copies, ["", "m"]);
    assert.deepEqual(await archivedRows(repository), { a: "2", z: "1" });
    assert.deepEqual((await resolvePoint(repository)).metadata?.config, { replicas: 3 });
    assert.equal(second.status().earliestRestorableTime, "2023-11-14T22:13:20.000Z");
  });

  it("reports a full destination, pins nothing meanwhile, and catches up", async () => {
    const { time, cluster, repository, fault, logs, startAgent } = archiveFixture();
    const agent = startAgent();
    await time.advance(1_000);
    fault.prefix = "";
    cluster.write("a", "2");
    await time.advance(300_000);
    assert.equal(agent.status().error, "archiving failed: the destination is full");
    assert.equal(logs.filter((line) => line.includes("is full")).length, 5);
    assert.equal(cluster.openCuts, 0);
    fault.prefix = undefined;
    cluster.write("z", "2");
    await time.advance(5_000);
    assert.equal(agent.status().error, undefined);
    assert.deepEqual(await archivedRows(repository), { a: "2", z: "2" });
  });

  it("takes a base without reuse after a failed verification", async () => {
    const { time, repository, store, startAgent, names } = archiveFixture();
    const agent = startAgent({ schedule: everyMinute });
    await time.advance(10_000);
    const [name = ""] = await names("data/");
    await store.delete(name);
    await time.until("the report", () => agent.status().error?.includes(name) === true, 60_000);
    await time.until("the repair", () => agent.status().error === undefined);
    assert.deepEqual(await archivedRows(repository), { a: "1", z: "1" });
  });

  it("keeps every point valid while two agents overlap (gardener/etcd-backup-restore#1043) @slow", async () => {
    const { time, cluster, repository, store, startAgent } = archiveFixture();
    const start = () => startAgent({ schedule: everyMinute, retentionMs: 20_000 });
    start();
    await time.advance(2_000);
    start();
    for (let i = 0; i < 40; i++) {
      cluster.write("a", String(i));
      await time.advance(5_000);
      assert.deepEqual(await archivedRows(repository), { a: String(i), z: "1" });
    }
    for (const { id } of await listPoints(store)) await verifyPoint(repository, { id });
  });

  it("writes no plain text to an encrypted location, and neither does a single backup", async () => {
    const { time, store, startAgent, once, point, newWriter, names } = archiveFixture();
    const keys = [{ id: "ab".repeat(8), secret: Buffer.alloc(32, 1) }];
    await point(
      newWriter({ repository: { store, codec: objectCodec({ encryption: { keys, rng: createRandom(1) } }) } }),
    );
    const before = await names();
    await assert.rejects(once(), /--encryption-key-file/);
    const agent = startAgent();
    await time.advance(10_000);
    assert.match(agent.status().error ?? "", /--encryption-key-file/);
    assert.deepEqual(await names(), before);
  });

  for (const state of ["busy", "idle"])
    it(`reports an emptied destination within a round while ${state}, and takes a full base`, async () => {
      const { time, cluster, repository, store, startAgent, names } = archiveFixture();
      const agent = startAgent({ schedule: everyMinute });
      await time.advance(71_000);
      if (state === "busy") cluster.write("a", "2");
      for (const name of await names()) await store.delete(name);
      await time.advance(5_000);
      assert.match(agent.status().error ?? "", /disappeared/);
      assert.equal(agent.status().latestRestorableTime, undefined);
      await time.advance(5_000);
      assert.equal(agent.status().error, undefined);
      assert.equal(agent.status().earliestRestorableTime, "2023-11-14T22:14:40.000Z");
      assert.deepEqual(await archivedRows(repository), Object.fromEntries(cluster.rows));
    });

  it("keeps locked chains restorable, warns, and deletes them when their locks end @slow", async () => {
    const { time, cluster, repository, store, startAgent, names } = archiveFixture();
    const writtenMs = new Map<string, number>();
    let lockMs = 130_000;
    const locking: typeof store = {
      ...store,
      put(name, body) {
        writtenMs.set(name, time.clock.wallMs());
        return repository.store.put(name, body);
      },
      async delete(name) {
        if (time.clock.wallMs() < writtenMs.get(name)! + lockMs) throw new RheaError("PERMISSION_DENIED", "locked");
        await store.delete(name);
      },
    };
    const agent = startAgent({
      repository: { ...repository, store: locking },
      schedule: everyMinute,
      retentionMs: 20_000,
    });
    for (let i = 0; i < 16; i++) {
      cluster.write("a", String(i));
      await time.advance(20_000);
      assert.equal(agent.status().error, undefined);
      for (const { id } of await listBackups(store)) await verifyPoint(repository, { id });
    }
    assert.match(agent.status().warning ?? "", /expired backups remain/);
    assert.ok((await names()).length < writtenMs.size);
    lockMs = 0;
    await time.advance(30_000);
    assert.equal(agent.status().warning, undefined);
    const [only, ...others] = await listBackups(store);
    assert.deepEqual(others, []);
    assert.deepEqual(await names("commits/"), await names(`commits/${only!.chain}`));
  });

  it("copies unchanged ranges too if bases are to be full", async () => {
    const { time, cluster, startAgent } = archiveFixture();
    startAgent({ schedule: everyMinute, hasFullBases: true });
    await time.advance(65_000);
    assert.deepEqual(cluster.copies, ["", "m", "", "m"]);
  });

  it("continues and later expires an archive of release 36656d43, whose heads name the last manifest", async () => {
    const { time, cluster, repository, store, startAgent, names } = archiveFixture();
    const old = openObjectStore(fileURLToPath(new URL("../repository/fixtures/format-1", import.meta.url)));
    // Decompression would run outside virtual time.
    for await (const { name } of old.list("")) {
      const stored = (await old.get(name))!;
      const isHead = name.startsWith("heads/");
      await store.put(
        name,
        isHead ? stored : await repository.codec.encode(name, await nodeObjectCodec().decode(name, stored)),
      );
    }
    const [before, { ranges }] = [await names(), await resolvePoint(repository)];
    cluster.regions = ranges.map(({ start, end, revision }) => ({ start, end, revision, trackedFromRevision: 0 }));
    cluster.write("c", "4");
    await time.advance(60_000);
    startAgent({ retentionMs: 20_000 });
    await time.advance(2_000);
    assert.deepEqual(cluster.copies, []);
    assert.deepEqual(await archivedRows(repository), { b: "3", c: "4", z: "1" });
    time.wallOffsetMs += 2 * 86_400_000;
    await time.advance(60_000);
    assert.deepEqual(
      (await names()).filter((name) => before.includes(name)),
      [],
    );
  });

  it("deletes nothing without a retention", async () => {
    const { time, store, startAgent, point, newWriter } = archiveFixture();
    for (let i = 0; i < 3; i++) {
      await point(newWriter());
      await time.advance(30 * 86_400_000);
    }
    const agent = startAgent({ retentionMs: undefined });
    await time.advance(4_000);
    assert.equal((await listPoints(store)).length, 4);
    assert.equal(agent.status().earliestRestorableTime, "2023-11-14T22:13:25.000Z");
  });

  it("refuses a cluster that is behind its backup, until its counters are raised", async () => {
    const { time, cluster, startAgent, once, names, repository } = archiveFixture();
    await once();
    const before = await names();
    cluster.rows.delete("a");
    cluster.storeBoots = ["second"];
    for (const region of cluster.regions) region.revision = 1;
    await assert.rejects(once(), /older data than its backup/);
    cluster.leaderless = "z";
    const agent = startAgent();
    await time.advance(6_000);
    cluster.leaderless = undefined;
    await time.advance(6_000);
    assert.match(agent.status().error ?? "", /rheactl restore.*recover --from-copies.*new location/);
    assert.deepEqual(await names(), before);
    for (const region of cluster.regions) region.revision += 1_000;
    await time.advance(6_000);
    assert.equal(agent.status().error, undefined);
    assert.deepEqual(await archivedRows(repository), { z: "1" });
  });

  it("keeps keys and identities out of its status, and logs them", async () => {
    const { time, cluster, repository, store, logs, startAgent } = archiveFixture();
    cluster.split("secret");
    cluster.leaderless = "z";
    const put = () => Promise.reject(new RheaError("PERMISSION_DENIED", "role/backup is denied"));
    const agents = [startAgent(), startAgent({ repository: { ...repository, store: { ...store, put } } })];
    await time.advance(1_000);
    assert.deepEqual(
      agents.map((agent) => agent.status().error),
      [
        "archiving failed: some regions have no leader or cannot be read",
        "archiving failed: the destination or the cluster denies access",
      ],
    );
    for (const text of [/secret/, /role\/backup/]) assert.match(logs.join(), text);
  });

  it("writes a last point, idle or not, and gives up on a stalled store", async () => {
    const { time, cluster, repository, store, logs, startAgent } = archiveFixture();
    const agent = startAgent();
    await time.advance(1_000);
    await agent.writeLastPoint();
    assert.equal((await listPoints(store)).length, 2);
    cluster.write("a", "2");
    await agent.writeLastPoint();
    assert.deepEqual(await archivedRows(repository), { a: "2", z: "1" });
    cluster.write("a", "3");
    cluster.onRead = () => new Promise(() => undefined);
    await agent.writeLastPoint();
    assert.match(logs.join(), /without a last restore point/);
  });

  it("bounds the repository, and can restore the whole retention window @slow", async () => {
    const { time, cluster, repository, store, startAgent, names } = archiveFixture();
    const agent = startAgent({ schedule: everyMinute, retentionMs: 60_000 });
    await time.advance(1_000);
    for (let i = 0; i < 40; i++) {
      cluster.write("a", String(i));
      await time.advance(20_000);
      const atMs = time.clock.wallMs() - 60_000;
      if (i >= 3) assert.deepEqual(await archivedRows(repository, { atMs }), { a: String(i - 3), z: "1" });
    }
    assert.ok((await names("data/")).length <= 5);
    assert.equal(agent.status().earliestRestorableTime, (await listBackups(store))[0]?.earliestTime);
  });
});

describe("parseSchedule", () => {
  it("reads cron in UTC", () => {
    const afterMs = Date.parse("2026-03-01T03:00:00.500Z");
    assert.equal(parseSchedule("0 3 * * *")(afterMs), Date.parse("2026-03-02T03:00:00Z"));
    assert.equal(parseSchedule("@hourly")(afterMs), Date.parse("2026-03-01T04:00:00Z"));
  });

  it("refuses anything else", () => {
    for (const text of ["", "daily", "0 0 0 * * *", "61 * * * *", "0 0 30 2 *", "@reboot", "2026-03-01T03:00:00"])
      assert.throws(() => parseSchedule(text), { code: "INVALID_ARGUMENT" }, text);
  });
});
