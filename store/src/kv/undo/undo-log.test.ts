import assert from "node:assert/strict";
import type { KvView } from "../engine.js";
import { MemoryScratchStore, type ScratchStore } from "./scratch-store.js";
import { UndoLog } from "./undo-log.js";

const ALL = [{ start: "", end: "" }];
const VALUE_BYTES = 1_000;

/** What the undo log costs. `leveldb-model.test.ts` checks what it reads. */
describe("undo log", () => {
  let current: MemoryScratchStore;
  let spills: Set<MemoryScratchStore>;
  let oldReads: number;
  let log: UndoLog;

  function openLog(memoryBytes: number): void {
    [current, spills, oldReads] = [new MemoryScratchStore(), new Set(), 0];
    const openSpill = async (): Promise<ScratchStore> => {
      const store = new MemoryScratchStore();
      spills.add(store);
      return {
        get: (key) => store.get(key),
        iterate: (range) => store.iterate(range),
        write: (writes) => store.write(writes),
        close: async () => void spills.delete(store),
      };
    };
    log = new UndoLog({ current, memoryBytes, openSpill, createYielder: () => () => Promise.resolve() });
  }

  async function put(version: number, ...keys: string[]): Promise<void> {
    const old = new Map(keys.map((key) => [key, current.get(key)]));
    const before: KvView = { get: (key) => (oldReads++, old.get(key)), iterate: () => assert.fail() };
    const writes = new Map(keys.map((key) => [key, Buffer.alloc(VALUE_BYTES, version)]));
    await log.record(keys, before, () => current.write(writes));
  }

  const spilledRows = () => Math.floor([...spills].reduce((sum, { bytes }) => sum + bytes, 0) / VALUE_BYTES);

  it("saves nothing for keys that no snapshot covers", async () => {
    openLog(0);
    await put(1, "a", "c");
    const snapshots = [log.snapshot([{ start: "b", end: "c" }]), log.snapshot(ALL)];
    await snapshots[1]?.close();
    await put(2, "a", "c");
    assert.deepEqual([oldReads, spills.size], [0, 0]);
    assert.throws(() => snapshots[0]?.get("c"), /outside its range/);
  });

  it("saves a key once, however often it is written and however many snapshots need it", async () => {
    openLog(Infinity);
    await put(1, "a");
    const snapshots = [];
    for (let round = 0; round < 100; round++) {
      snapshots.push(log.snapshot([{ start: "a", end: "b" }]));
      await put(1, "other");
    }
    for (let version = 2; version < 10; version++) await put(version, "a", "a");
    assert.deepEqual([oldReads, new Set(snapshots.map((snapshot) => snapshot.get("a")?.[0]))], [1, new Set([1])]);
  });

  it("keeps no versions for closed snapshots beside one that stays open", async () => {
    openLog(0);
    await put(0, "a");
    const lasting = log.snapshot(ALL);
    for (let version = 1; version < 100; version++) {
      const brief = log.snapshot(ALL);
      await put(version, "a");
      await brief.close();
    }
    assert.deepEqual([lasting.get("a")?.[0], spilledRows()], [0, 2]);
  });

  it("spills what exceeds its memory, and frees it when the snapshot closes", async () => {
    openLog(100 * VALUE_BYTES);
    const keys = Array.from({ length: 1_000 }, (_, at) => `k${at}`);
    await put(1, ...keys);
    const snapshot = log.snapshot(ALL);
    await put(2, ...keys);
    assert.ok(spilledRows() > 800 && keys.every((key) => snapshot.get(key)?.[0] === 1));
    await snapshot.close();
    await put(3, "a");
    assert.equal(spills.size, 0);
  });

  it("frees space although some snapshot is always open", async () => {
    openLog(0);
    const keys = Array.from({ length: 500 }, (_, at) => `k${at}`);
    await put(1, ...keys);
    const open = [];
    for (const key of keys) {
      if (open.push(log.snapshot(ALL)) > 10) await open.shift()?.close();
      await put(2, key);
      assert.ok(spills.size <= 3 && spilledRows() < 30, `${spilledRows()} rows in ${spills.size} stores`);
    }
  });
});
