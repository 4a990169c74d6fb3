import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { openLog, type LogRecord, type RaftLog } from "@rhea/raft";
import { openMemoryKv, type KvEngine } from "@rhea/store";
import { EventQueue, createRandom, createSimDisk } from "@rhea/testkit";

const DIRECTORY = "/log";

const entry = (index: number): LogRecord => ({
  kind: "entries",
  groupId: 1,
  entries: [{ term: 1, index, type: "normal", data: Buffer.from(`entry ${index}`) }],
});

/** A simulated disk with a log, in virtual time. */
function machine(seed: number) {
  const queue = new EventQueue();
  const disk = createSimDisk(queue, createRandom(seed));
  const clock = { monotonicMs: () => queue.nowMs, wallMs: () => queue.nowMs };
  const run = async <T>(act: () => Promise<T>): Promise<T> => {
    const done = act();
    done.catch(() => undefined);
    await queue.runUntil(queue.nowMs + 1_000);
    return done;
  };
  const open = (segmentBytes = 1 << 20): Promise<RaftLog> =>
    run(() =>
      openLog({
        disk: disk.view(),
        directory: DIRECTORY,
        clock,
        logger: silentLogger,
        segmentBytes,
        onFailed: () => undefined,
      }),
    );
  return { disk, run, open };
}

describe("a disk that forgets what a failed sync covered", () => {
  it("keeps what the log read after the restart over the next power loss", async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { disk, run, open } = machine(seed);
      const first = await open();
      await run(() => first.append([{ kind: "created", groupId: 1, peerId: 1, index: 0, term: 0 }, entry(1)]));
      disk.failNext("datasync", "EIO", 1);
      await assert.rejects(
        run(() => first.append([entry(2)])),
        { code: "DISK_FAILED" },
      );
      disk.detach();
      const second = await open();
      assert.equal(second.group(1)?.lastIndex, 2, "the kernel still shows it");
      await run(() => second.append([entry(3)]));
      disk.crash();
      assert.equal((await open()).group(1)?.lastIndex, 3);
    }
  });

  it("keeps the head of a segment that the log read after the restart", async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { disk, run, open } = machine(seed);
      const first = await open(1);
      await run(() => first.append([{ kind: "created", groupId: 1, peerId: 1, index: 0, term: 0 }, entry(1)]));
      // The next append begins a segment: its head is synced first.
      disk.failNext("datasync", "EIO", 1);
      await assert.rejects(
        run(() => first.append([entry(2)])),
        { message: /the head of .*0002\.wal/ },
      );
      disk.detach();
      const second = await open();
      await run(() => second.append([entry(2)]));
      disk.crash();
      assert.equal((await open()).group(1)?.lastIndex, 2);
    }
  });

  it("keeps the batch that the memory engine read after the restart", async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { disk, run } = machine(seed);
      const open = (): Promise<KvEngine> => run(() => openMemoryKv({ disk: disk.view(), directory: "/kv" }));
      const put = (engine: KvEngine, key: string): Promise<void> => {
        const batch = engine.batch();
        batch.put(key, Buffer.from(key));
        return run(() => engine.write(batch));
      };
      const first = await open();
      await put(first, "a");
      disk.failNext("datasync", "EIO", 1);
      await assert.rejects(put(first, "b"), { code: "DISK_FAILED" });
      disk.detach();
      const second = await open();
      assert.ok(second.get("b"), "the kernel still shows it");
      await put(second, "c");
      disk.crash();
      const third = await open();
      assert.deepEqual(
        ["a", "b", "c"].map((key) => third.get(key)?.toString()),
        ["a", "b", "c"],
      );
    }
  });
});

describe("a directory that was not synced when the process was killed", () => {
  it("still has the memory engine's new journal after the next power loss", async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { disk, run } = machine(seed);
      const write = (engine: KvEngine, key: string, value: string): Promise<void> => {
        const batch = engine.batch();
        batch.put(key, Buffer.from(value));
        return engine.write(batch);
      };
      const view = disk.view();
      let isKilled = false;
      const syncDir = (path: string): Promise<void> => (isKilled ? new Promise(() => undefined) : view.syncDir(path));
      const first = await run(() => openMemoryKv({ disk: { ...view, syncDir }, directory: "/kv", rewriteBytes: 100 }));
      await run(() => write(first, "a", "1".repeat(90)));
      isKilled = true;
      void write(first, "a", "2"); // now most of the journal is dead
      await run(async () => undefined);
      assert.deepEqual(disk.files(), ["/kv/journal-0000000001", "/kv/journal-0000000002"]);
      disk.detach();
      const second = await run(() => openMemoryKv({ disk: disk.view(), directory: "/kv" }));
      await run(() => write(second, "b", "3"));
      disk.crash();
      const third = await run(() => openMemoryKv({ disk: disk.view(), directory: "/kv" }));
      assert.deepEqual([third.get("a")?.toString(), third.get("b")?.toString()], ["2", "3"]);
    }
  });
});
