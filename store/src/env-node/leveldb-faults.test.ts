/** The leveldb engine on a disk that is full, damaged or loses power. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { cpSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { mock } from "node:test";
import type { RheaError } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import { folderPerTest } from "@rhea/testkit";
import type { KvEngine } from "../kv/engine.js";
import { writeRows } from "../testing/kv-rows.js";
import { openLevelKv, type LevelKvOptions } from "./leveldb-engine.js";
import { newestFile } from "./leveldb/files.js";
import { SPILL_DIRECTORY } from "./leveldb/spill.js";

const onLinux = process.platform === "linux" ? it : it.skip;

/** Runs `work` while no file of this process can grow beyond `bytes`. Node ignores the signal, so the write fails. */
async function withFileSizeLimit(bytes: number, work: () => Promise<void>): Promise<void> {
  const limit = (size: number | string) => execFileSync("prlimit", [`--pid=${process.pid}`, `--fsize=${size}:`]);
  limit(bytes);
  try {
    await work();
  } finally {
    limit("unlimited");
  }
}

describe("leveldb engine under faults", () => {
  const inFolder = folderPerTest();
  let engine: KvEngine;
  afterEach(async () => {
    mock.restoreAll();
    await engine.close();
  });

  const open = async (options: Partial<LevelKvOptions> = {}) =>
    (engine = await openLevelKv({ directory: inFolder("kv"), cacheBytes: 0, ...options }));
  const names = () => readdirSync(inFolder("kv"));
  const pathOf = (pattern: RegExp) => join(inFolder("kv"), names().find((name) => pattern.test(name)) ?? "");
  const put = (key: string, value: Uint8Array) => writeRows(engine, { [key]: value });

  onLinux("fails every write after a failed append, which LevelDB would then lose (needs prlimit)", async () => {
    await open();
    await put("before", Buffer.alloc(5_000));
    const failure = { code: "DISK_FAILED", message: /File too large.*the process must stop/ };
    await withFileSizeLimit(9_000, () => assert.rejects(put("torn", Buffer.alloc(8_000)), failure));
    await assert.rejects(put("after", Buffer.alloc(1)), failure);
    await assert.rejects(engine.clearRange("", ""), failure);
    await assert.rejects(engine.reclaim("", ""), failure);
    await engine.close();
    await open();
    assert.deepEqual(
      [engine.get("before")?.length, engine.get("torn"), engine.get("after")],
      [5_000, undefined, undefined],
    );
  });

  onLinux("fails the next write after a reclaim that did not fit, and loses nothing (needs prlimit)", async () => {
    await open();
    const value = randomBytes(100_000);
    await put("before", value);
    await withFileSizeLimit(50_000, () => engine.reclaim("", ""));
    await assert.rejects(put("after", value), { code: "DISK_FAILED", message: /File too large/ });
    await engine.close();
    await open();
    assert.deepEqual(engine.get("before"), value);
  });

  it("ends its snapshots, and goes on writing, when their old rows cannot be kept", async () => {
    await open({ undoBytes: 0 });
    await put("a", Buffer.from("1"));
    const snapshot = engine.snapshot();
    const iterator = snapshot.iterate({ start: "", end: "" });
    writeFileSync(join(inFolder("kv"), SPILL_DIRECTORY), "not a directory");
    await put("a", Buffer.from("2"));
    const expired = { code: "SNAPSHOT_EXPIRED", message: /could not keep the snapshot's rows: .*undo/ };
    assert.throws(() => snapshot.get("a"), expired);
    await assert.rejects(iterator.next(1), expired);
    assert.equal(engine.snapshot().get("a")?.toString(), "2");
  });

  it("ends its snapshots rather than take the disk's reserve for them", async () => {
    await open({ undoBytes: 50_000, undoMinFreeBytes: Number.MAX_SAFE_INTEGER });
    for (const key of "abc") await put(key, Buffer.alloc(30_000));
    const snapshot = engine.snapshot();
    for (const key of "ab") await put(key, Buffer.alloc(1));
    assert.equal(snapshot.get("a")?.length, 30_000);
    await put("c", Buffer.alloc(1));
    assert.throws(() => snapshot.get("a"), { code: "SNAPSHOT_EXPIRED", message: /its disk has \d+ bytes free/ });
  });

  it("removes the old rows that a killed process has left", async () => {
    mkdirSync(join(inFolder("kv"), SPILL_DIRECTORY, "1"), { recursive: true });
    await open();
    assert.ok(!names().includes(SPILL_DIRECTORY));
  });

  it("has synced the name of every log before it acknowledges a batch in it, and only then", async () => {
    const synced: (string | undefined)[] = [];
    const syncDir = nodeDisk.syncDir.bind(nodeDisk);
    mock.method(nodeDisk, "syncDir", (path: string) => {
      if (path === inFolder("kv")) synced.push(newestFile(names(), ".log"));
      return syncDir(path);
    });
    await open({ writeBufferBytes: 65_536 });
    assert.notDeepEqual(synced, [], "CURRENT is synced");
    for (let round = 0; round < 30; round++) {
      if (round === 15) await engine.reclaim("", "");
      await put(`k${round}`, Buffer.alloc(20_000));
      assert.equal(synced.at(-1), newestFile(names(), ".log"));
    }
    assert.ok(new Set(synced).size > 5 && synced.length < 15, synced.join());
  });

  it("starts afresh after a power cut that emptied the first manifest", async () => {
    mkdirSync(inFolder("kv"));
    writeFileSync(join(inFolder("kv"), "CURRENT"), "MANIFEST-000001\n");
    writeFileSync(join(inFolder("kv"), "MANIFEST-000001"), "");
    await open();
    assert.equal(engine.get("a"), undefined);
  });

  /** What a power cut or a disk can make of the last record, which begins at `at`. */
  const tornEnds: Record<string, (bytes: Buffer, at: number) => Buffer> = {
    "is cut short": (bytes) => bytes.subarray(0, -1),
    "is missing": (bytes, at) => bytes.subarray(0, at),
    "is zeros": (bytes, at) => bytes.fill(0, at),
    "ends in zeros": (bytes) => bytes.fill(0, bytes.length - 12),
    "has too great a length": (bytes, at) => bytes.fill(0x7f, at + 5, at + 6),
  };
  for (const [what, tear] of Object.entries(tornEnds)) {
    it(`opens a log whose last batch ${what}, with the batches before it`, async () => {
      await open();
      await put("a", Buffer.from("1"));
      const log = pathOf(/\.log$/);
      const { size } = statSync(log);
      await put("b", Buffer.alloc(100, 1));
      await engine.close();
      writeFileSync(log, tear(readFileSync(log), size));
      await open();
      assert.deepEqual([engine.get("a")?.toString(), engine.get("b")], ["1", undefined]);
    });

    it(`refuses a manifest whose last edit ${what}, and deletes no table`, async () => {
      await open();
      const manifest = pathOf(/^MANIFEST/);
      const { size } = statSync(manifest);
      await put("a", Buffer.from("1"));
      await engine.reclaim("", "");
      await engine.close();
      writeFileSync(manifest, tear(readFileSync(manifest), size));
      const before = names();
      await assert.rejects(
        open(),
        ({ code, details }: RheaError) => code === "CORRUPTION" && details.file === manifest,
      );
      assert.deepEqual(names(), before);
    });
  }

  it("opens after a power cut during a flush, which lost its edit or the name of the new log", async () => {
    await open();
    await put("a", Buffer.from("1"));
    const oldLog = pathOf(/\.log$/);
    const batches = readFileSync(oldLog);
    await engine.reclaim("", "");
    await engine.close();
    const newLog = newestFile(names(), ".log") ?? "";
    const manifest = names().find((name) => name.startsWith("MANIFEST")) ?? "";
    writeFileSync(oldLog, batches);
    for (const name of ["edit", "log"]) cpSync(inFolder("kv"), inFolder(name), { recursive: true });
    writeFileSync(inFolder("edit", manifest), readFileSync(inFolder("kv", manifest)).subarray(0, -1));
    rmSync(inFolder("log", newLog));
    for (const name of ["edit", "log"]) {
      await open({ directory: inFolder(name) });
      assert.equal(engine.get("a")?.toString(), "1");
      await engine.close();
    }
  });

  for (const file of [/^CURRENT$/, /^MANIFEST/]) {
    it(`refuses tables whose file ${file.source} is missing with CORRUPTION, and deletes none of them`, async () => {
      await open();
      await put("a", Buffer.from("1"));
      await engine.reclaim("", "");
      await engine.close();
      rmSync(pathOf(file));
      const before = names().filter((name) => !name.startsWith("LOG"));
      await assert.rejects(open(), { code: "CORRUPTION", message: /replace this store/ });
      assert.deepEqual(
        names().filter((name) => !name.startsWith("LOG")),
        before,
      );
    });
  }
});
