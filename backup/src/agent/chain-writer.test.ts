import assert from "node:assert/strict";
import * as fc from "fast-check";
import { RheaError, silentLogger } from "@rhea/common";
import { STARTED_EMPTY } from "@rhea/proto";
import { createRandom, rejection } from "@rhea/testkit";
import { objectCodec } from "../objects/object-codec.js";
import { pointId } from "../repository/names.js";
import { verifyPoint } from "../repository/verify.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";
import { loadNewestChain } from "./resume.js";

describe("ChainWriter", () => {
  it("restores every complete point exactly, through splits, merges, gaps, restarts, new bases and failed puts @slow", async () => {
    const action = fc.constantFrom(
      "put",
      "put",
      "large",
      "delete",
      "split",
      "merge",
      "gap",
      "restart",
      "base",
      "fault",
    );
    const step = fc.tuple(action, fc.constantFrom("a", "c", "f", "m", "p", "z", "\xff"), fc.boolean());
    const property = fc.property(fc.array(step, { minLength: 25, maxLength: 40 }), async (steps) => {
      const { cluster, repository, fault, newWriter, point } = archiveFixture();
      const expected = new Map<string, unknown>();
      let writer = newWriter();
      for (const [index, [kind, key, endsRound]] of steps.entries()) {
        const { state } = writer;
        if (kind === "put" || kind === "large") cluster.write(key, String(index).padEnd(kind === "put" ? 0 : 70_000));
        if (kind === "delete") cluster.write(key, undefined);
        if (kind === "split" || kind === "merge") cluster[kind](key);
        if (kind === "gap") cluster.leaderless = key;
        if (kind === "restart") writer = newWriter({ resume: await loadNewestChain(repository, 7, silentLogger) });
        if (kind === "base") writer = newWriter({ reuse: () => state });
        if (kind === "fault")
          Object.assign(fault, { prefix: ["data", "manifests", "heads", "commits"][index % 4], isStored: key < "m" });
        if (!endsRound) continue;
        const last = await point(writer).catch((error: unknown) => assert.match(String(error), /is full|no leader/));
        if (last?.entry.isComplete === true) expected.set(pointId(last.entry), Object.fromEntries(cluster.rows));
        cluster.leaderless = fault.prefix = undefined;
      }
      cluster.leaderless = fault.prefix = undefined;
      assert.ok((await point(writer)).entry.isComplete);
      assert.deepEqual(await archivedRows(repository), Object.fromEntries(cluster.rows));
      for (const [id, rows] of expected) assert.deepEqual(await archivedRows(repository, { id }), rows);
      await verifyPoint(repository);
      assert.equal(cluster.openCuts, 0);
    });
    await fc.assert(property, { numRuns: 10 });
  });

  for (const prefix of ["data", "manifests", "heads", "commits"])
    it(`continues on a write-once store after losing the response to a put in ${prefix}/`, async () => {
      const { cluster, repository: plain, fault, newWriter, point } = archiveFixture();
      const keys = [{ id: "ab".repeat(8), secret: Buffer.alloc(32, 1) }];
      const repository = { ...plain, codec: objectCodec({ encryption: { keys, rng: createRandom(1) } }) };
      const writer = newWriter({ repository });
      if (prefix === "commits") await point(writer);
      Object.assign(fault, { prefix, isStored: true });
      cluster.write("a", "2");
      await point(writer).catch((error: unknown) => assert.match(String(error), /is full/));
      fault.prefix = undefined;
      cluster.write("z", "2");
      await point(writer);
      assert.deepEqual(await archivedRows(repository), { a: "2", z: "2" });
    });

  it("refuses a cluster that is ahead of its base but behind its last point", async () => {
    const { cluster, newWriter, point } = archiveFixture();
    const writer = newWriter();
    await point(writer);
    cluster.write("a", "2");
    const copied = structuredClone(cluster.regions);
    cluster.write("a", "3");
    await point(writer);
    Object.assign(cluster, { regions: copied, storeBoots: ["second"] });
    await assert.rejects(point(newWriter()), /older data than its backup/);
  });

  for (const [whose, firstMs] of [
    ["this release", 1],
    ["a release that did not record the bootstrap", 0],
  ] as const)
    it(`refuses a cluster that began anew under its id until it is restored, with a backup of ${whose}`, async () => {
      const { cluster, newWriter, point } = archiveFixture();
      cluster.bootstrappedAtMs = firstMs;
      const { entry, timeMs } = await point(newWriter());
      Object.assign(cluster, { bootstrappedAtMs: timeMs + 1, storeBoots: ["second"] });
      for (let n = 0; n < 10; n++) cluster.write("a", "new");
      for (const restoredFrom of ["", STARTED_EMPTY]) {
        cluster.restoredFrom = restoredFrom;
        await assert.rejects(point(newWriter()), /has started empty since: run rheactl restore/);
      }
      cluster.restoredFrom = pointId(entry);
      await point(newWriter());
      // PD is rebuilt, and all stores restart.
      Object.assign(cluster, { bootstrappedAtMs: 0, restoredFrom: "", storeBoots: ["third"] });
      const { bootstrappedAtMs, restoredPoints } = await point(newWriter());
      assert.deepEqual([bootstrappedAtMs, restoredPoints], [timeMs + 1, [pointId(entry)]]);
    });

  it("refuses copies that have passed the archived revision only by raising their counters, but not moved files", async () => {
    const { cluster, newWriter, point } = archiveFixture();
    const { highestRevision } = await point(newWriter());
    for (const region of cluster.regions) region.revision = 1_000;
    Object.assign(cluster, { storeBoots: ["second"], skipped: { from: highestRevision - 1, to: 1_000 } });
    await assert.rejects(point(newWriter()), /recover --from-copies/);
    cluster.skipped = { from: highestRevision, to: 1_000 };
    assert.equal((await point(newWriter())).highestRevision, 1_000);
  });

  it("copies nothing after a split, and only the merged region after a merge (tikv/tikv#16554)", async () => {
    const { cluster, repository, newWriter, point } = archiveFixture();
    const writer = newWriter();
    await point(writer);
    cluster.split("t");
    cluster.write("n", "2");
    await point(writer);
    cluster.write("z", undefined);
    cluster.merge("n");
    await point(writer);
    assert.deepEqual(cluster.copies, ["", "m", "m"]);
    assert.deepEqual(await archivedRows(repository), { a: "1", n: "2" });
  });

  it("packs 1,000 small regions into one object, and small changes into the manifest @slow", async () => {
    const { cluster, newWriter, point, names } = archiveFixture();
    for (let i = 0; i < 1_000; i++) {
      cluster.split(`k${i}`);
      cluster.write(`k${i}`, "v");
    }
    const writer = newWriter();
    await point(writer);
    cluster.write("k5", "w");
    assert.equal((await point(writer)).updates.length, 1);
    assert.equal((await names("data/")).length, 1);
  });

  it("does not trust equal revisions after all stores restarted", async () => {
    const { cluster, repository, newWriter, point } = archiveFixture();
    const writer = newWriter();
    await point(writer);
    cluster.storeBoots = ["second"];
    cluster.rows.set("a", "from a disk image");
    assert.equal((await point(writer)).parent, undefined);
    assert.deepEqual(await archivedRows(repository), { a: "from a disk image", z: "1" });
  });

  it("starts a full base with a new key, and after a pause in which the chain may have expired", async () => {
    const { time, repository, newWriter, point } = archiveFixture();
    const writer = newWriter();
    await point(writer);
    const rotated = { ...repository, codec: { ...repository.codec, keyId: "new" } };
    assert.equal((await point(newWriter({ repository: rotated, resume: writer.state }))).parent, undefined);
    await time.advance(13 * 3_600_000);
    assert.equal((await point(writer)).parent, undefined);
  });

  it("keeps the newest point newest when the clock steps back", async () => {
    const { time, cluster, repository, newWriter, point } = archiveFixture();
    const writer = newWriter();
    await point(writer);
    time.wallOffsetMs -= 60_000;
    cluster.write("a", "2");
    await point(writer);
    assert.deepEqual(await archivedRows(repository), { a: "2", z: "1" });
  });
});

describe("backupOnce", () => {
  it("keeps what it copied when a store restarts", async () => {
    const { cluster, repository, once } = archiveFixture();
    cluster.onRead = ({ start }) => {
      if (start !== "m") return undefined;
      cluster.onRead = undefined;
      cluster.write("a", "2");
      return Promise.reject(new RheaError("UNAVAILABLE", "restarted"));
    };
    const { id } = await once();
    assert.deepEqual(cluster.copies, ["", "m", "m"]);
    assert.deepEqual(await archivedRows(repository, { id }), { a: "2", z: "1" });
  });

  it("names the ranges that it cannot cover", async () => {
    const { cluster, repository, once } = archiveFixture();
    cluster.leaderless = "z";
    assert.match((await rejection(once())).message, /does not cover \["m", end\): no leader/);
    assert.match((await rejection(archivedRows(repository))).message, /no complete point/);
  });

  it("stops reading when the destination is full, and writes no manifest @slow", async () => {
    const { cluster, fault, once, names } = archiveFixture();
    const value = "v".repeat(4 << 20);
    for (let i = 0; i < 20; i++) cluster.write(`k${i}`, value);
    let reads = 0;
    cluster.onRead = () => {
      reads++;
    };
    fault.prefix = "data";
    assert.equal((await rejection(once())).code, "DISK_FULL");
    assert.ok(reads < 10, `${reads} reads`);
    assert.deepEqual(await names(), []);
  });
});
