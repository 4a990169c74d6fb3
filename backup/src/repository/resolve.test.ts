import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { rejection } from "@rhea/testkit";
import { nodeObjectCodec, openObjectStore } from "../env-node/index.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";
import { listBackups } from "./list.js";
import { pointId } from "./names.js";
import { parseAt, resolvePoint } from "./resolve.js";
import { verifyPoint } from "./verify.js";

/** A chain in which the key a is 1, 2 and 3. */
async function threePoints() {
  const fixture = archiveFixture();
  const writer = fixture.newWriter();
  const write = (value: string) => {
    fixture.cluster.write("a", value);
    return fixture.point(writer);
  };
  return { ...fixture, write, first: await write("1"), second: await write("2"), third: await write("3") };
}

describe("resolving a restore point", () => {
  it("takes the last point at or before the time", async () => {
    const { repository, second } = await threePoints();
    assert.deepEqual(await archivedRows(repository, { atMs: second.timeMs }), { a: "2", z: "1" });
    assert.deepEqual(await archivedRows(repository, { atMs: second.timeMs - 1 }), { a: "1", z: "1" });
  });

  it("refuses an ambiguous time or one outside the window, and gives the window", async () => {
    const { repository, first, third } = await threePoints();
    const expected = { code: "INVALID_ARGUMENT", message: /from 2023-11-14T22:13:25.000Z to 2023-11-14T22:13:35.000Z/ };
    for (const atMs of [first.timeMs - 1, third.timeMs + 120_001])
      await assert.rejects(resolvePoint(repository, { atMs }), expected);
    await assert.rejects(parseAt(repository, "2023-11-14 22:13:30", 0), expected);
  });

  it("takes the newest point for a time shortly after it", async () => {
    const { repository, third } = await threePoints();
    const { id, warnings } = await resolvePoint(repository, { atMs: third.timeMs + 64_000 });
    assert.equal(id, pointId(third.entry));
    assert.match(warnings.join(), /no later write has been archived/);
  });

  it("warns when it skips newer partial points", async () => {
    const { repository, cluster, write } = await threePoints();
    cluster.leaderless = "z";
    await write("4");
    const warning = async (start: string, end: string) =>
      (await resolvePoint(repository, { covering: [{ start, end }] })).warnings.join();
    assert.match(await warning("", ""), /22:13:40.000Z.*\["m", end\).*--prefix or --keyspace/);
    assert.match(await warning("x", "y"), /do not cover these keys$/);
    assert.equal(await warning("a", "b"), "");
  });

  it("names each missing, truncated, altered or replaced object", async () => {
    const { repository, store, names, third } = await threePoints();
    for (const name of (await names()).filter((each) => !each.startsWith("commits/"))) {
      const intact = (await store.get(name)) ?? assert.fail();
      const variants: (Uint8Array | undefined)[] = [
        intact.subarray(0, -1),
        intact.map((byte, at) => (at === intact.length - 6 ? byte ^ 1 : byte)),
      ];
      if (!name.startsWith("heads/")) variants.push(undefined);
      if (!name.startsWith("heads/") && name !== third.entry.name) {
        const content = await repository.codec.decode(name, intact);
        variants.push(await repository.codec.encode(name, Buffer.concat([content, Buffer.of(0)])));
      }
      for (const variant of variants) {
        await (variant === undefined ? store.delete(name) : store.put(name, variant));
        for (const read of [verifyPoint, archivedRows]) {
          const { code, message } = await rejection(read(repository));
          assert.ok(code === "CORRUPTION" && message.includes(name), `${name}: ${message}`);
        }
      }
      await store.put(name, intact);
    }
  });

  it("does not give an older point for the time of a missing manifest", async () => {
    const { repository, store, first, second } = await threePoints();
    await store.delete(second.entry.name);
    await assert.rejects(resolvePoint(repository, { atMs: second.timeMs }), /0000000001-\* is missing/);
    assert.equal((await listBackups(store))[0]?.problems.length, 1);
    assert.deepEqual(await archivedRows(repository, { id: pointId(first.entry) }), { a: "1", z: "1" });
  });

  it("uses a point with gaps only for the ranges that it covers", async () => {
    const { repository, cluster, write } = await threePoints();
    cluster.leaderless = "z";
    const { entry } = await write("4");
    assert.deepEqual(await archivedRows(repository, { covering: [{ start: "a", end: "m" }] }), { a: "4" });
    assert.deepEqual(await archivedRows(repository, { covering: [{ start: "a", end: "n" }] }), { a: "3", z: "1" });
    assert.deepEqual(await archivedRows(repository), { a: "3", z: "1" });
    await assert.rejects(resolvePoint(repository, { id: pointId(entry) }), /does not cover \["m", end\)/);
    await assert.rejects(resolvePoint(repository, { atMs: entry.timeMs }), /outside the restorable window/);
  });

  it("does not take a new, unrelated cluster for the latest", async () => {
    const { repository, cluster, write } = await threePoints();
    cluster.clusterId = 8;
    await write("other");
    await assert.rejects(resolvePoint(repository), /--source-cluster; cluster 7 .* cluster 8 /);
    assert.deepEqual(await archivedRows(repository, { clusterId: 7 }), { a: "3", z: "1" });
  });

  it("follows a restored cluster that archives to its source (cloudnative-pg/cloudnative-pg#6470)", async () => {
    const { repository, cluster, write, second } = await threePoints();
    cluster.clusterId = 8;
    cluster.restoredFrom = pointId(second.entry);
    await write("restored");
    assert.deepEqual(await archivedRows(repository), { a: "restored", z: "1" });
    assert.deepEqual(await archivedRows(repository, { atMs: second.timeMs }), { a: "2", z: "1" });
  });

  it("reads a repository of format 1", async () => {
    const store = openObjectStore(fileURLToPath(new URL("fixtures/format-1", import.meta.url)), { env: {} });
    const repository = { store, codec: nodeObjectCodec() };
    assert.deepEqual(await archivedRows(repository, { atMs: 1_700_000_000_000 }), { a: "1", z: "1" });
    assert.deepEqual(await archivedRows(repository, { atMs: 1_700_000_010_000 }), { b: "2", z: "1" });
    assert.deepEqual(await archivedRows(repository), { b: "3", z: "1" });
    assert.deepEqual((await resolvePoint(repository)).metadata?.config, { replicas: 3 });
    assert.equal((await verifyPoint(repository)).rows, 3);
  });
});
