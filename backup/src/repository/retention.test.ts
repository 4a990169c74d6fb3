import assert from "node:assert/strict";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";
import { WRITER_GRACE_MS, applyRetention } from "./retention.js";

/** An old chain, and a newer one that reuses its object. */
async function twoChains() {
  const fixture = archiveFixture();
  const { time, repository, newWriter, point } = fixture;
  const writer = newWriter();
  const old = await point(writer);
  const newer = await point(newWriter({ reuse: () => writer.state }));
  const expire = async (afterMs = 2 * WRITER_GRACE_MS, clusterId = 7) => {
    const nowMs = time.clock.wallMs() + afterMs;
    return (
      await applyRetention(repository, {
        clusterId,
        nowMs,
        steadyMs: Infinity,
        isVerified: true,
        retentionMs: 1_000,
        activeChains: [],
        ownSegments: new Set(),
      })
    ).deleted;
  };
  return { ...fixture, old, newer, expire };
}

describe("retention", () => {
  it("keeps the newest complete point with the objects that it reuses, however old", async () => {
    const { cluster, repository, newer, expire, names, point, newWriter } = await twoChains();
    cluster.leaderless = "z";
    await point(newWriter());
    await expire();
    assert.deepEqual(await names("manifests/"), [newer.entry.name]);
    assert.deepEqual(await archivedRows(repository), { a: "1", z: "1" });
  });

  it("keeps --once backups and files that it did not write", async () => {
    const { repository, store, old, expire, names, once, point, newWriter } = await twoChains();
    const { id } = await once();
    await point(newWriter());
    const foreign = ["README", `data/${old.entry.chain}/notes`, `${old.entry.name}.bak`, "heads/7-x"];
    for (const name of foreign) await store.put(name, Buffer.of(1));
    assert.equal(await expire(), 5);
    assert.equal((await names()).filter((name) => foreign.includes(name)).length, foreign.length);
    assert.deepEqual(await archivedRows(repository, { id }), { a: "1", z: "1" });
  });

  it("leaves other clusters alone", async () => {
    const { cluster, expire, point, newWriter } = await twoChains();
    cluster.clusterId = 77;
    await point(newWriter());
    assert.equal(await expire(undefined, 77), 0);
  });

  it("gives another writer a day to store its manifest", async () => {
    const { fault, expire, names, point, newWriter } = await twoChains();
    fault.prefix = "manifests";
    await assert.rejects(point(newWriter()), /full/);
    assert.equal(await expire(WRITER_GRACE_MS - 60_000), 0);
    await expire();
    assert.equal((await names("data/")).length, 1);
  });

  it("deletes no data while a retained base is unreadable", async () => {
    const { store, newer, expire, names } = await twoChains();
    await store.put(newer.entry.name, Buffer.of(1));
    await assert.rejects(expire(), { code: "CORRUPTION" });
    assert.equal((await names("data/")).length, 1);
  });
});
