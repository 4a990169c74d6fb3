import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync, readdirSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { RheaError, silentLogger } from "@rhea/common";
import { createRandom, damageFile, folderPerTest, overwrite, type SimRandom } from "@rhea/testkit";
import { inSlices, type KvEngine } from "../../kv/engine.js";
import { writeRows } from "../../testing/kv-rows.js";
import { openLevelKv } from "../leveldb-engine.js";

const KEYS = Array.from({ length: 400 }, (_, n) => `key/${1_000 + n}`);
const ALL = { start: "", end: "" };

describe("LevelDB's binding", () => {
  const inFolder = folderPerTest();
  let random: SimRandom;
  let engine: KvEngine;
  let rows: Record<string, Buffer>;

  /** The scrubber begins a second after the start, and gets no further than the manifest. */
  async function open(name = "kv") {
    const scrub = { bytesPerSecond: 1, logger: silentLogger };
    engine = await openLevelKv({ directory: inFolder(name), cacheBytes: 0, scrub });
  }
  const tableOf = (name = "kv") =>
    join(inFolder(name), readdirSync(inFolder(name)).find((each) => each.endsWith(".ldb")) ?? "");
  const changeValue = (key: string, name = "kv") =>
    overwrite(tableOf(name), readFileSync(tableOf(name)).indexOf(rows[key]?.subarray(8, 40) ?? ""), Buffer.alloc(8));

  beforeEach(async () => {
    random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    rows = Object.fromEntries(KEYS.map((key) => [key, Buffer.from(random.bytes(200))]));
    await open();
    await writeRows(engine, rows);
    await engine.reclaim("", "");
  });
  afterEach(() => engine.close());

  const reads: Record<string, () => unknown> = {
    "a get": () => engine.get("key/1200"),
    "a prefetch": () => engine.prefetch?.(["key/1200"], "normal"),
    "a load": () => engine.load?.(["key/1000", "key/1200"]),
    "a scan that stops early": () => inSlices(engine.iterate({ start: "key/1199", end: "" }), 2).next(),
    "a reverse scan": () => inSlices(engine.iterate({ start: "", end: "key/1202", reverse: true }), 2).next(),
    "a range deletion": () => engine.clearRange("", ""),
    "a compaction": async () => {
      await writeRows(engine, { "key/1000": Buffer.from("new") });
      await engine.reclaim("", "");
      await writeRows(engine, { a: Buffer.from("1") });
    },
  };
  for (const [what, read] of Object.entries(reads)) {
    it(`ends the engine for good when ${what} meets a damaged block`, async () => {
      changeValue("key/1200");
      await Promise.allSettled([Promise.resolve().then(read)]);
      const damage = { code: "CORRUPTION", message: /a block fails its checksum/ };
      await assert.rejects(Promise.race([engine.failed, Promise.resolve()]), damage);
      await assert.rejects(writeRows(engine, { a: Buffer.from("1") }), damage);
      await engine.close();
      await assert.rejects(open(), { code: "CORRUPTION", message: /an earlier run found damage/ });
    });
  }

  /** Every get and short scan is right or fails. Returns whether one has failed. */
  async function readAll(): Promise<boolean> {
    let hasFailed = false;
    const onError = (error: unknown): void => {
      if (!(error instanceof RheaError) || error.code !== "CORRUPTION") throw error;
      hasFailed = true;
    };
    for (const [at, key] of KEYS.entries()) {
      try {
        assert.deepEqual(engine.get(key), rows[key]);
        if (at % 10 !== 0) continue;
        const iterator = engine.iterate({ start: key, end: "" });
        const found = await iterator.next(10).finally(() => iterator.close());
        assert.deepEqual(
          found,
          KEYS.slice(at, at + 10).map((each) => ({ key: each, value: rows[each] })),
        );
      } catch (error) {
        onError(error);
      }
    }
    return hasFailed;
  }

  it("gives no wrong read after 60 damages to a table, whether it was open or not @slow", async function () {
    this.timeout(120_000);
    await engine.close();
    let failures = 0;
    for (let round = 0; round < 60; round++) {
      cpSync(inFolder("kv"), inFolder(`${round}`), { recursive: true });
      await open(`${round}`);
      if (round % 2 === 0) engine.get("key/1000");
      damageFile(tableOf(`${round}`), random.pick(["flipped bit", "zeroed sector", "random bytes"]), random);
      if (await readAll()) failures++;
      await engine.close();
    }
    assert.ok(failures > 10, `only ${failures} damages were met`);
  });

  it("keeps the rows of a block that changes under an open iterator", async () => {
    const iterator = engine.iterate(ALL);
    await iterator.next(1);
    changeValue("key/1002");
    assert.deepEqual((await iterator.next(2))[1]?.value, rows["key/1002"]);
    await iterator.close();
  });

  it("reports a truncated table, and a footer that names a block of a terabyte, as CORRUPTION", async () => {
    await engine.close();
    for (const name of ["short", "footer"]) cpSync(inFolder("kv"), inFolder(name), { recursive: true });
    truncateSync(tableOf("short"), 5_000);
    const handles = Buffer.of(0, 0, 0, 0x80, 0x80, 0x80, 0x80, 0x80, 0x20);
    overwrite(tableOf("footer"), readFileSync(tableOf()).length - 48, handles);
    for (const name of ["short", "footer"]) {
      await open(name);
      assert.throws(() => engine.get("key/1000"), { code: "CORRUPTION", message: /outside the file/ });
      await engine.close();
    }
  });

  it("verifies all tables at a start only if the last run ended before it had verified them", async () => {
    cpSync(inFolder("kv"), inFolder("killed"), { recursive: true });
    await engine.close();
    for (const name of ["kv", "killed"]) changeValue("key/1200", name);
    await open();
    assert.deepEqual(engine.get("key/1000"), rows["key/1000"]);
    await engine.close();
    await assert.rejects(
      open("killed"),
      ({ code, details }: RheaError) => code === "CORRUPTION" && details.file === tableOf("killed"),
    );
  });

  it("verifies all tables at the start after an I/O error", async () => {
    await engine.close();
    await open();
    truncateSync(tableOf(), 0); // it cannot be mapped
    assert.throws(() => engine.get("key/1000"), { code: "DISK_FAILED" });
    await engine.close();
    assert.ok(!existsSync(inFolder("kv", "DAMAGED")));
    await assert.rejects(open(), ({ code, details }: RheaError) => code === "CORRUPTION" && details.file === tableOf());
  });

  it("returns a slice as one buffer", async () => {
    const iterator = engine.iterate(ALL);
    const slice = await iterator.next(300).finally(() => iterator.close());
    assert.equal(slice.length, 300);
    assert.equal(new Set(slice.map(({ value }) => value.buffer)).size, 1);
  });
});
