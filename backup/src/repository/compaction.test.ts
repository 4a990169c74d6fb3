import assert from "node:assert/strict";
import { RheaError, silentLogger } from "@rhea/common";
import { loadNewestChain } from "../agent/resume.js";
import { Verifier } from "../agent/verifier.js";
import { nodeObjectCodec } from "../env-node/index.js";
import { listFolders, type ObjectStore } from "../objects/object-store.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";
import { compactRepository } from "./compaction.js";
import { listBackups, listPoints } from "./list.js";
import { isPackName } from "./names.js";
import { applyRetention } from "./retention.js";
import { verifyPoint } from "./verify.js";

const DAY_MS = 86_400_000;

const optionsAt = (nowMs: number, retentionMs = Infinity) => ({
  clusterId: 7,
  nowMs,
  retentionMs,
  steadyMs: Infinity,
  activeChains: [],
  ownSegments: new Set<string>(),
  isVerified: true,
});

async function summarizedDays(days: number) {
  const fixture = archiveFixture();
  const { time, cluster, store, newWriter, point } = fixture;
  for (let day = 0; day < days; day++) {
    const writer = newWriter();
    for (let i = 0; i < 4; i++) {
      if (i > 0) await time.advance(DAY_MS / 3);
      cluster.write("a", `${day}.${i}`);
      await point(writer);
    }
  }
  const backups = await listBackups(store);
  await compactRepository(fixture.repository.store, optionsAt(time.clock.wallMs()));
  return { ...fixture, backups };
}

describe("summaries of finished chains", () => {
  it("make the number of listings independent of the retention @slow", async () => {
    const listingsAfter = async (days: number) => {
      const {
        time,
        store: plain,
        repository: { codec },
        backups,
      } = await summarizedDays(days);
      let count = 0;
      const store: ObjectStore = {
        ...plain,
        folders: (parent) => listFolders(plain, parent).finally(() => count++),
        list(prefix) {
          assert.doesNotMatch(prefix, /^(manifests|commits|data)\/[^/]*$/);
          count++;
          return plain.list(prefix);
        },
      };
      const repository = { store, codec };
      assert.deepEqual(await listBackups(store), backups);
      assert.equal((await archivedRows(repository))["a"], `${days - 1}.3`);
      assert.equal((await archivedRows(repository, { atMs: Date.parse(backups[1]!.latestTime!) - 1 }))["a"], "1.2");
      await verifyPoint(repository, { id: backups[0]!.id });
      await loadNewestChain(repository, 7, silentLogger);
      await compactRepository(store, optionsAt(time.clock.wallMs()));
      await applyRetention(repository, optionsAt(time.clock.wallMs(), (days - 1.5) * DAY_MS));
      assert.deepEqual(await listBackups(store), backups.slice(1));
      return count;
    };
    assert.equal(await listingsAfter(30), await listingsAfter(5));
  });

  it("are not needed, and neither are heads", async () => {
    const { store, names, backups } = await summarizedDays(3);
    await store.put(
      (await names()).find((name) => name.includes("summary"))!,
      Buffer.of(1),
    );
    assert.deepEqual(await listBackups(store), backups);
    for (const name of await names("heads/")) await store.delete(name);
    assert.deepEqual(await listBackups(store), backups);
  });

  it("do not hide a lost manifest from a restore", async () => {
    const { repository, store, names, backups } = await summarizedDays(3);
    await store.delete((await names("manifests/"))[2]!);
    await assert.rejects(
      archivedRows(repository, { atMs: Date.parse(backups[0]!.latestTime!) - 1 }),
      /2-\* is missing/,
    );
  });
});

/** A chain of 205 points. With `hasData`, each has a data object that compresses well. */
async function longChain(hasData = false) {
  const fixture = archiveFixture();
  const store = { ...fixture.store, usesInodes: true };
  const repository = { store, codec: hasData ? nodeObjectCodec() : fixture.repository.codec };
  const writer = fixture.newWriter({ repository });
  for (let i = 0; i < 205; i++) {
    fixture.cluster.write("a", String(i).padEnd(hasData ? 70_000 : 0));
    await fixture.point(writer);
  }
  const compact = (through: ObjectStore = store) => compactRepository(through, optionsAt(fixture.time.clock.wallMs()));
  return { ...fixture, store, repository, writer, compact, points: await listPoints(store) };
}

describe("packs in a directory @slow", function () {
  this.timeout(60_000);

  it("keep every point in a few files, and expire unless a base reuses them", async () => {
    const { time, repository, store, writer, names, points, compact, point, newWriter } = await longChain(true);
    const verifier = new Verifier(repository);
    await verifier.verify(writer.state!.last.entry);
    assert.equal((await names()).length, 615);
    await compact();
    assert.equal((await names()).length, 21);
    assert.deepEqual(await listPoints(store), points);
    assert.equal((await verifier.verify(writer.state!.last.entry)).objects, 0);
    for (const at of [0, 99, 100, 204])
      assert.equal((await archivedRows(repository, { id: points[at]!.id }))["a"]?.trim(), String(at));
    await point(newWriter({ repository, reuse: () => writer.state }));
    await applyRetention(repository, optionsAt(time.clock.wallMs() + 2 * DAY_MS, 1_000));
    assert.equal((await names()).length, 4);
    assert.equal((await archivedRows({ ...repository, store: { ...store } }))["z"], "1");
  });

  it("lose nothing to interruptions or a second agent", async () => {
    const { repository, store, names, points, compact } = await longChain();
    let deletions = 0;
    const failing = (name: string) =>
      ++deletions % 70 === 0 ? Promise.reject(new RheaError("DISK_FAILED", "interrupted")) : store.delete(name);
    for (let i = 0; i < 3; i++) {
      await assert.rejects(compact({ ...store, delete: failing }), /interrupted/);
      assert.deepEqual(await listPoints(store), points);
    }
    await Promise.all([compact(), compact(), verifyPoint(repository)]);
    assert.equal((await names()).length, 15);
    assert.equal((await verifyPoint(repository)).objects, 206);
  });

  it("replace nothing unless they read back intact", async () => {
    const { store, points, compact } = await longChain();
    await compact({ ...store, put: (name, body) => store.put(name, body.subarray(0, -1)) });
    assert.deepEqual(await listPoints(store), points);
  });

  it("are found by a listing that began before they were written", async () => {
    const { store, points, compact } = await longChain();
    await compact();
    async function* list(prefix: string) {
      for await (const object of store.list(prefix)) if (!isPackName(object.name)) yield object;
    }
    assert.deepEqual(await listPoints({ ...store, list }), points);
  });

  it("are reported if they are damaged, or lost with all later manifests", async () => {
    const { repository, store, names, points, compact } = await longChain();
    await compact();
    const later = (await names("manifests/")).slice(1);
    await store.put(later[0]!, Buffer.of(1));
    await assert.rejects(verifyPoint(repository), new RegExp(`00000001.pack .* --id ${points[99]!.id}`));
    for (const name of later) await store.delete(name);
    await assert.rejects(archivedRows(repository), /0000000204-.* is missing/);
  });
});
