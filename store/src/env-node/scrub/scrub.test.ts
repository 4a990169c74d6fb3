import assert from "node:assert/strict";
import { cpSync, readFileSync, readdirSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { silentLogger, type RheaError } from "@rhea/common";
import { createRandom, folderPerTest, overwrite, type SimRandom } from "@rhea/testkit";
import { inSlices, type KvEngine } from "../../kv/engine.js";
import { writeRows } from "../../testing/kv-rows.js";
import { openLevelKv } from "../leveldb-engine.js";
import { Manifest } from "../leveldb/manifest.js";
import { salvageTables } from "./salvage.js";
import { DamageFound, Scrubber, verifyDatabase } from "./scrubber.js";

const SECTOR = 4_096;

describe("scrubbing LevelDB's tables", () => {
  const inFolder = folderPerTest();
  let random: SimRandom;
  let engine: KvEngine;
  let rows: Record<string, Buffer>;
  beforeEach(async () => {
    random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    const value = () => Buffer.from(random.bytes(20).toString("hex").repeat(2));
    rows = Object.fromEntries(Array.from({ length: 1_000 }, (_, n) => [`key/${1_000 + n}`, value()]));
    await open({ isScrubbed: false });
    await writeRows(engine, rows);
    await engine.reclaim("", "");
    await engine.close();
  });
  afterEach(() => engine.close());

  async function open({ isScrubbed = true, directory = inFolder("kv") } = {}) {
    const scrub = { bytesPerSecond: 1 << 20, logger: silentLogger };
    engine = await openLevelKv({ directory, cacheBytes: 0, ...(isScrubbed && { scrub }) });
  }
  const tables = () => readdirSync(inFolder("kv")).filter((name) => name.endsWith(".ldb"));
  const table = () => join(inFolder("kv"), tables()[0] ?? "");
  const manifest = () => Manifest.find(inFolder("kv"))?.path ?? "";
  const verify = () => verifyDatabase(inFolder("kv"), () => undefined);

  /** Changes one value, and leaves its block readable. */
  function changeValue() {
    const literal = rows["key/1000"]?.subarray(0, 8) ?? "";
    overwrite(table(), readFileSync(table()).indexOf(literal), Buffer.from("X"));
  }
  async function scan() {
    const found: Record<string, Buffer> = {};
    for await (const slice of inSlices(engine.iterate({ start: "", end: "" }), 500))
      for (const { key, value } of slice) found[key] = value;
    return found;
  }
  async function compactAll() {
    await writeRows(engine, { "key/1500": Buffer.from("new") });
    await engine.reclaim("", "");
  }

  it("finds 300 bit flips and 50 zeroed sectors, unless LevelDB reads all rows right @slow", async () => {
    const whole = readFileSync(table());
    for (let round = 0; round < 350; round++) {
      const bytes = Buffer.from(whole);
      // The filter, the indexes and the footer are small, and at the end.
      const at = bytes.length - 1 - random.int(random.pick([bytes.length, bytes.length, 2_000, 100]));
      if (round < 300) bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << random.int(8)), at);
      else
        bytes
          .subarray(at - (at % SECTOR))
          .subarray(0, SECTOR)
          .fill(0);
      writeFileSync(table(), bytes);
      try {
        verify();
      } catch (error) {
        assert.ok(error instanceof DamageFound, String(error));
        continue;
      }
      await open({ isScrubbed: false });
      assert.deepEqual(await scan(), rows);
      for (const [key, value] of Object.entries(rows)) assert.deepEqual(engine.get(key), value);
      await engine.close();
    }
  });

  it("refuses to open a damaged or truncated table after an unverified run, and changes no file", async () => {
    writeFileSync(inFolder("kv", "UNVERIFIED"), "");
    const whole = readFileSync(table());
    const files = () => readdirSync(inFolder("kv")).map((name) => [name, statSync(inFolder("kv", name)).mtimeMs]);
    for (const bytes of [Buffer.from(whole).fill(0, SECTOR, 2 * SECTOR), whole.subarray(0, -1)]) {
      writeFileSync(table(), bytes);
      const before = files();
      await assert.rejects(open(), ({ code, details }: RheaError) => code === "CORRUPTION" && details.file === table());
      assert.deepEqual(files(), before);
    }
  });

  it("does not take the unfinished output of a compaction for damage", async () => {
    writeFileSync(inFolder("kv", "000999.ldb"), readFileSync(table()).subarray(0, 5_000));
    await open();
    assert.deepEqual(await scan(), rows);
  });

  it("finds damage while the database is open @slow", async () => {
    await open();
    const keepAlive = setInterval(() => undefined, 1_000);
    changeValue();
    await assert.rejects(async () => engine.failed, { code: "CORRUPTION", message: /fails its checksum at byte 0/ });
    clearInterval(keepAlive);
  });

  it("stays refused after a compaction has read a damaged block", async () => {
    await open();
    await engine.reclaim("zz", "");
    changeValue();
    await compactAll();
    await Promise.allSettled([writeRows(engine, { a: Buffer.from("1") })]);
    await assert.rejects(async () => engine.failed, { code: "CORRUPTION", message: /fails its checksum/ });
    await engine.close();
    await assert.rejects(open(), { code: "CORRUPTION", message: /an earlier run found damage/ });
  });

  it("reports a compaction that cannot decode a block as CORRUPTION", async () => {
    await open({ isScrubbed: false });
    overwrite(table(), 0, Buffer.from([0xff, 0xff, 0x7f]));
    await compactAll();
    await assert.rejects(writeRows(engine, { a: Buffer.from("1") }), { code: "CORRUPTION" });
  });

  it("verifies every table in each pass, and finds nothing in sound ones through compactions", async () => {
    await open({ isScrubbed: false });
    const scrubber = new Scrubber(inFolder("kv"), 0);
    for (const key of "abc") {
      await writeRows(engine, { [key]: Buffer.from("1") });
      await engine.reclaim(key, key);
      await compactAll();
      scrubber.releaseCompacted();
      let bytes = scrubber.verifyNext();
      while (!scrubber.isBetweenPasses) bytes += scrubber.verifyNext();
      const sizes = tables().map((name) => statSync(inFolder("kv", name)).size);
      assert.equal(
        bytes,
        sizes.reduce((sum, size) => sum + size, statSync(manifest()).size),
      );
    }
  });

  it("finds a manifest that is damaged or cut while the database is open", async () => {
    await open({ isScrubbed: false });
    const scrubbers = [1, 2].map(() => new Scrubber(inFolder("kv"), 0));
    for (const scrubber of scrubbers) scrubber.releaseCompacted();
    truncateSync(manifest(), statSync(manifest()).size - 1);
    assert.throws(() => scrubbers[0]?.verifyNext(), /its edits from byte \d+ on are lost/);
    overwrite(manifest(), 10, Buffer.from("X"));
    assert.throws(() => scrubbers[1]?.verifyNext(), /fails its checksum/);
  });

  it("salvages the rows from before the edit that a manifest has lost", async () => {
    await open({ isScrubbed: false });
    await writeRows(engine, { later: Buffer.from("1") });
    await engine.reclaim("zz", "");
    await engine.close();
    truncateSync(manifest(), statSync(manifest()).size - 1);
    assert.match(salvageTables(inFolder("kv")).join(), /^the manifest is damaged \(its last edits are lost/);
    await open({ isScrubbed: false });
    assert.deepEqual(await scan(), rows);
  });

  it("salvages the rows of the other blocks, wherever a sector is lost", async () => {
    const whole = readFileSync(table());
    const sectors = { data: SECTOR * random.int(8), filter: whole.length - 1_500, index: whole.length - 60 };
    for (const [part, at] of Object.entries(sectors)) {
      writeFileSync(table(), Buffer.from(whole).fill(0, at, at + (part === "data" ? SECTOR : 30)));
      cpSync(inFolder("kv"), inFolder(part), { recursive: true });
      assert.match(salvageTables(inFolder(part)).join(), /^table \d+\.ldb is damaged in /);
      await open({ isScrubbed: false, directory: inFolder(part) });
      const scanned = Object.keys(await scan()).length;
      const right = Object.entries(rows).filter(([key, value]) => engine.get(key)?.equals(value)).length;
      const least = { data: 800, filter: 1_000, index: 0 }[part] ?? 0;
      assert.ok(Math.min(scanned, right) >= least, `${part}: ${scanned} scanned, ${right} right`);
      await engine.close();
    }
  });
});
