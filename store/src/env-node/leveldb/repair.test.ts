import assert from "node:assert/strict";
import { cpSync, readFileSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { openLevelKv } from "../leveldb-engine.js";
import { FAULTY_KEYS, openUnguarded, writeFaultyLevelDb } from "../testing/faulty-leveldb.js";
import type { RepairProgress } from "./repair.js";

const KEYS = Object.values(FAULTY_KEYS);
const RIGHT = ["new", undefined, "new", undefined];

describe("repairing a LevelDB of release 0.1.0", () => {
  const inFolder = folderPerTest();
  const directory = () => inFolder("kv");
  beforeEach(() => writeFaultyLevelDb(directory()));

  /** Opens the engine, and returns the reports of its repair with the values of the keys. */
  async function openOnce(path = directory()) {
    const reports: RepairProgress[] = [];
    const engine = await openLevelKv({ directory: path, onRepair: (progress) => reports.push(progress) });
    const values = KEYS.map((key) => engine.get(key)?.toString());
    await engine.close();
    return { reports, values, repairedKeys: reports.at(-1)?.repairedKeys };
  }

  /** The values before and after compactions that move the newer version of each split key down alone. */
  async function readUnguarded() {
    const level = await openUnguarded(directory());
    const before = KEYS.map((key) => level.getSync(key));
    for (const key of ["f1", "i1"]) await level.compactRange(key, key);
    const after = KEYS.map((key) => level.getSync(key));
    await level.close();
    return [before, after];
  }

  it("is needed: without it, gets return old values now or after a compaction", async () => {
    assert.deepEqual(await readUnguarded(), [
      ["old", "old", "new", undefined],
      ["old", "old", "old", "old"],
    ]);
  });

  it("writes only the misplaced keys again, which then stay right through compactions", async () => {
    const { reports, values, repairedKeys } = await openOnce();
    assert.deepEqual([values, repairedKeys], [RIGHT, 4]);
    assert.deepEqual([reports[0]?.doneRatio === 1, reports.at(-1)?.doneRatio], [false, 1]);
    assert.deepEqual(await readUnguarded(), [RIGHT, RIGHT]);
    const level = await openUnguarded(directory());
    await level.compactRange("", "~");
    assert.deepEqual(await level.getMany(KEYS), RIGHT);
    await level.close();
  });

  it("needs no space for a copy", async () => {
    const size = () => readdirSync(directory()).reduce((sum, name) => sum + statSync(join(directory(), name)).size, 0);
    const before = size();
    await openOnce();
    assert.ok(size() < 1.02 * before, `${before} bytes became ${size()}`);
  });

  it("runs once, and again after the earlier release has opened the directory", async () => {
    await openOnce();
    assert.deepEqual(await openOnce(), { reports: [], values: RIGHT, repairedKeys: undefined });
    await (await openUnguarded(directory())).close();
    assert.equal((await openOnce()).repairedKeys, 0);
  });

  it("continues where a kill has interrupted it", async () => {
    const killed = inFolder("killed");
    const onRepair = ({ doneRatio }: RepairProgress) =>
      doneRatio < 1 && cpSync(directory(), killed, { recursive: true });
    await (await openLevelKv({ directory: directory(), onRepair })).close();
    const marker = readFileSync(join(killed, "CHECKED"), "latin1");
    assert.match(marker, /^MANIFEST-\d+\n>/);
    const later = inFolder("later");
    cpSync(killed, later, { recursive: true });
    assert.deepEqual((await openOnce(killed)).values, RIGHT);
    // The repair resumes at the recorded key itself, and does not look at earlier ones.
    writeFileSync(join(later, "CHECKED"), marker.replace(/>.*/s, `>${FAULTY_KEYS.staleDeleted}`), "latin1");
    const { values, repairedKeys } = await openOnce(later);
    assert.deepEqual([values, repairedKeys], [["old", ...RIGHT.slice(1)], 3]);
  });

  it("still knows the newest versions after a kill, when a compaction has brought a deleted key back", async () => {
    const killed = inFolder("killed");
    const onRepair = ({ doneRatio }: RepairProgress) =>
      doneRatio < 1 && cpSync(directory(), killed, { recursive: true });
    await (await openLevelKv({ directory: directory(), onRepair })).close();
    // As if the killed process itself had made this compaction.
    const level = await openUnguarded(killed);
    await level.compactRange("i1", "i1");
    assert.deepEqual(await level.values({ gte: FAULTY_KEYS.splitDeleted, lt: "k" }).all(), ["old"]);
    await level.close();
    writeFileSync(join(killed, "CHECKED"), `${readFileSync(join(killed, "CURRENT"), "latin1")}>a1`);
    assert.deepEqual((await openOnce(killed)).values, RIGHT);
    assert.ok(!readdirSync(killed).includes("repair"));
  });

  it("does not take an old version for the newest because of a flipped bit", async () => {
    for (const name of readdirSync(directory()).filter((one) => one.endsWith(".ldb"))) {
      const bytes = readFileSync(join(directory(), name));
      const isOfOld = bytes.subarray(0, 7_000).includes(FAULTY_KEYS.splitOverwritten);
      // The two bytes before the value are in its sequence number.
      if (isOfOld)
        writeFileSync(join(directory(), name), bytes.fill(1, bytes.indexOf("old") - 2, bytes.indexOf("old") - 1));
    }
    assert.deepEqual((await openOnce()).values, RIGHT);
  });

  it("skips a damaged table, and repairs the others", async () => {
    const tables = readdirSync(directory()).filter((name) => name.endsWith(".ldb"));
    const path = tables.map((name) => join(directory(), name)).find((one) => readFileSync(one).includes("h0")) ?? "";
    writeFileSync(path, readFileSync(path).fill(0, statSync(path).size - 8));
    const engine = await openLevelKv({ directory: directory() });
    assert.equal(engine.get(FAULTY_KEYS.staleOverwritten)?.toString(), "new");
    await engine.close();
  });
});
