import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { toLatin1 } from "@rhea/common";
import { createRandom, folderPerTest, type SimRandom } from "@rhea/testkit";
import { Database } from "./database.js";
import { Manifest } from "./manifest.js";
import { parseTables } from "./misplaced-rows.js";

describe("reading a LevelDB manifest", () => {
  const inFolder = folderPerTest();
  let random: SimRandom;
  beforeEach(() => (random = createRandom(Number(process.env["RHEA_TEST_SEED"]))));

  /** Compacts several times. Long keys make edits that span the manifest's blocks. */
  async function compact(onEach?: (manifest: Manifest, database: Database) => void) {
    const database = await Database.open(inFolder(), {});
    const manifest = Manifest.find(inFolder());
    assert.ok(manifest);
    for (let round = 0; round < 6; round++) {
      const batch = database.batch();
      const key = toLatin1(random.bytes(round === 1 ? 40_000 : random.pick([1, 100, 9_000])));
      batch.put(key, random.bytes(10));
      await database.write(batch, { sync: false });
      await database.compact(random.pick(["", key]), "");
      onEach?.(manifest, database);
    }
    await database.close();
    manifest.readOn();
    return { path: manifest.path, tables: manifest.tables, bytes: readFileSync(manifest.path) };
  }

  it("follows the tables that LevelDB lists", async () => {
    await compact((manifest, database) => {
      assert.deepEqual([manifest.readOn(), manifest.readOn()], [true, false]);
      const listed = parseTables(database.describeTables());
      assert.deepEqual(manifest.tables, new Map(listed.map(({ fileNumber, bytes }) => [fileNumber, bytes])));
    });
  });

  it("gives the same tables wherever an append is interrupted, and ignores zeros at the end", async () => {
    const { path, tables, bytes } = await compact();
    const manifest = new Manifest(path);
    writeFileSync(path, "");
    for (let at = 0; at < bytes.length;) {
      appendFileSync(path, bytes.subarray(at, (at += 1 + random.int(random.pick([10, 5_000])))));
      manifest.readOn();
    }
    appendFileSync(path, Buffer.alloc(100));
    assert.equal(manifest.readOn(), false);
    assert.deepEqual(manifest.tables, tables);
  });

  it("refuses a zeroed sector, which LevelDB would skip", async () => {
    const { path, bytes } = await compact();
    const sector = 4_096 * random.int(8);
    writeFileSync(path, bytes.fill(0, sector, sector + 4_096));
    assert.throws(() => new Manifest(path).readOn(), /fails its checksum/);
  });
});
