import assert from "node:assert/strict";
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { toLatin1 } from "@rhea/common";
import { createRandom, folderPerTest, type SimRandom } from "@rhea/testkit";
import { Database } from "./database.js";
import { readTable } from "./table-reader.js";

describe("reading a LevelDB table", () => {
  const inFolder = folderPerTest();
  let random: SimRandom;
  beforeEach(() => (random = createRandom(Number(process.env["RHEA_TEST_SEED"]))));

  /** Random and repeated stretches of any length, which Snappy stores as literals and as near and far copies. */
  function randomValue(): Buffer {
    const parts = [random.bytes(random.pick([0, 1, 20, 61, 300, 3_000, 70_000]))];
    while (random.chance(0.6))
      parts.push(random.chance(0.5) ? random.pick(parts) : Buffer.alloc(random.int(200), random.bytes(3)));
    return Buffer.concat(parts);
  }

  /** Has LevelDB write one table, and returns its path with the writes, in the table's order. */
  async function writeTable(compression: boolean) {
    const database = await Database.open(inFolder(), { compression, writeBufferSize: 64 << 20 });
    const batch = database.batch();
    const rows = Array.from({ length: 80 }, (_, at) => {
      const key = "prefix".repeat(random.pick([0, 1, 40])) + toLatin1(random.bytes(random.int(2)));
      const value = random.chance(0.2) ? undefined : randomValue();
      if (value === undefined) batch.delete(key);
      else batch.put(key, value);
      return { key, sequence: at + 1, value };
    });
    await database.write(batch, { sync: false });
    await database.compact("\xff\xff", "");
    await database.close();
    rows.sort((a, b) => (a.key === b.key ? b.sequence - a.sequence : a.key < b.key ? -1 : 1));
    return { path: join(inFolder(), readdirSync(inFolder()).find((name) => name.endsWith(".ldb")) ?? ""), rows };
  }

  function read(path: string, fromKey = "", onDamaged: () => void = () => assert.fail("damaged")) {
    return [...readTable(path, { fromKey, onBlock: () => undefined, onDamaged })].map((row) => ({
      key: row.key,
      sequence: row.sequence,
      value: row.isDeletion ? undefined : row.block.subarray(row.valueStart, row.valueEnd),
    }));
  }

  for (const compression of [true, false]) {
    it(`gives every version and tombstone from any key on, ${compression ? "with" : "without"} compression`, async () => {
      const { path, rows } = await writeTable(compression);
      for (const fromKey of ["", random.pick(rows).key, `${random.pick(rows).key}\0`])
        assert.deepEqual(
          read(path, fromKey),
          rows.filter(({ key }) => key >= fromKey),
        );
    });
  }

  it("never throws or hangs on damaged bytes, and reports what it cannot decode", async () => {
    const { path } = await writeTable(true);
    const whole = readFileSync(path);
    let reports = 0;
    for (let round = 0; round < 30; round++) {
      const bytes = Buffer.from(round === 0 ? whole.subarray(0, random.int(48)) : whole);
      // The index and the footer are at the end.
      for (let flips = 0; flips < 20; flips++)
        bytes.fill(random.int(256), ...flipAt(random.chance(0.9) ? bytes.length : 1_000, bytes.length));
      writeFileSync(path, bytes);
      read(path, "", () => reports++);
    }
    assert.ok(reports > 0);
  });

  function flipAt(withinLast: number, length: number): [start: number, end: number] {
    const end = length - random.int(Math.min(withinLast, length));
    return [Math.max(0, end - 1), end];
  }
});
