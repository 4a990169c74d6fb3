import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fromLatin1, type Disk } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import { CommandKind, ReadKind } from "@rhea/proto";
import type { SnapshotFiles } from "@rhea/raft";
import type { RegionHandle } from "../engine/api.js";
import { createFakeKv } from "../testing/fake-kv.js";
import { open, openAtLevel, put, refused, REGION, settled } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { loadSnapshot } from "./snapshot-load.js";
import { saveSnapshot } from "./snapshot-save.js";

describe("a snapshot that takes its time", () => {
  const folder = mkdtempSync(join(tmpdir(), "rhea-moment-"));
  after(() => {
    rmSync(folder, { recursive: true });
  });

  it("is saved of no moment at which work on the engine itself is half done", async () => {
    const { env, kv, region, internal } = await openAtLevel(2, nodeDisk);
    const key = fromLatin1("a");
    await settled(env, region.execute({ kind: CommandKind.CMD_PUT, key, value: fromLatin1("1") }));
    const moments: boolean[] = [];
    const snapshot = kv.snapshot.bind(kv);
    kv.snapshot = () => {
      moments.push(internal.exclusive === undefined);
      return snapshot();
    };
    // The save waits for what is applied to become durable; a snapshot begins to replace the state in that time.
    kv.hold();
    internal.markRecordDirty();
    const saved = saveSnapshot(internal, folder);
    await env.time.settle();
    let finish = (): void => undefined;
    const replaced = internal.runExclusive(() => new Promise<void>((resolve) => (finish = resolve)));
    kv.release();
    await env.time.settle();
    assert.deepEqual(moments, []);
    finish();
    await replaced;
    await saved;
    assert.deepEqual(moments, [true]);
  });

  it("is saved where the next entry is a deletion that a crash cut short, and shows nobody half of that where it lands", async () => {
    const subject = await open(createFakeKv({}), createVirtualEnv(nodeDisk));
    for (const key of ["a1", "a2"]) await put(subject, key, "1");
    subject.raft.isCutOff = true;
    const deletion = { kind: CommandKind.CMD_DELETE_RANGE, key: fromLatin1("a"), endKey: fromLatin1("b") };
    subject.region.execute(deletion).catch(() => undefined);
    await subject.env.time.settle();
    subject.kv.lose("da1");
    const { engine, region } = await open(subject.kv, subject.env, subject.raft);
    const internal = engine.internal(REGION);
    assert.ok(internal);
    const saved = await saveSnapshot(internal, folder);
    const target = await openAtLevel(2, nodeDisk);
    for (const key of ["a3", "a4"]) await put(target, key, "1"); // its log is as long
    await loadSnapshot(target.internal, { directory: folder } as SnapshotFiles, saved);
    const readFrom = (reader: RegionHandle) =>
      settled(subject.env, reader.read({ kind: ReadKind.READ_GET, key: fromLatin1("a2"), stale: true }));
    const { env, kv, raft } = target;
    const restarted = await open(kv, env, raft);
    for (const reader of [region, target.region, restarted.region]) {
      await refused(readFrom(reader), "LEADER_NOT_AVAILABLE");
    }
    await settled(env, restarted.region.execute(deletion));
    for (const reader of [restarted.region, (await open(kv, env, raft)).region]) {
      assert.equal((await readFrom(reader)).exists, false);
    }
    internal.unfinished = "snapshot";
    await refused(saveSnapshot(internal, folder), "REGION_NOT_FOUND");
  });

  it("is neither saved nor put in place where it would fill up the disk, which would end the whole store", async () => {
    const value = Buffer.alloc(100_000, 7);
    let freeBytes = 2 ** 40;
    const full: Disk = { ...nodeDisk, space: async () => ({ freeBytes, totalBytes: 2 ** 40 }) };
    const [source, subject] = [await openAtLevel(2, nodeDisk), await openAtLevel(2, full)];
    for (const { env, region } of [source, subject]) {
      await settled(env, region.execute({ kind: CommandKind.CMD_PUT, key: fromLatin1("a"), value }));
    }
    freeBytes = 150_000;
    await assert.rejects(saveSnapshot(subject.internal, folder), { code: "DISK_FULL" });
    const saved = await saveSnapshot(source.internal, folder);
    const before = subject.kv.get("da");
    const landing = loadSnapshot(subject.internal, { directory: folder } as SnapshotFiles, saved);
    await assert.rejects(landing, { code: "DISK_FULL" });
    assert.deepEqual([subject.kv.get("da"), subject.internal.isIncomplete], [before, false]);
  });

  it("claims no range that another region took while its files were read", async () => {
    const source = await openAtLevel(2, nodeDisk);
    const saved = await saveSnapshot(source.internal, folder);
    let onData = (): void => undefined;
    const disk: Disk = {
      ...nodeDisk,
      open: (path, options) => {
        if (path.endsWith("/data")) onData();
        return nodeDisk.open(path, options);
      },
    };
    const { env, raft, engine } = await openAtLevel(2, disk);
    const [own, other] = [1, 2].map((storeId) => ({ peerId: 10 + storeId, storeId, role: "voter" as const }));
    assert.ok(own !== undefined && other !== undefined);
    raft.changeMembers(REGION, { action: "addVoter", peer: other }, [own, other]);
    raft.changeMembers(REGION, { action: "remove", peer: own }, [other]);
    await env.time.settle();
    const arrive = (groupId: number, toPeer: number, start: string, end: string) => {
      const from = { fromPeer: 1, fromStore: 2, term: 7, epoch: { confVer: 5, version: 5 } };
      const range = { startKey: fromLatin1(start), endKey: fromLatin1(end) };
      raft.options?.onUnknownPeer?.({ groupId, toPeer, ...from, ...range });
      return engine.internal(groupId);
    };
    const awaiting = arrive(REGION, 13, "m", "n");
    assert.ok(awaiting);
    onData = () => assert.ok(arrive(50, 51, "a", "b"));
    await assert.rejects(loadSnapshot(awaiting, { directory: folder } as SnapshotFiles, saved), {
      code: "OPERATION_REFUSED",
    });
    assert.deepEqual([awaiting.descriptor.start, awaiting.descriptor.end], ["m", "n"]);
  });
});
