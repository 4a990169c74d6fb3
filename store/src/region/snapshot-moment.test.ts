import assert from "node:assert/strict";
import { fromLatin1 } from "@rhea/common";
import { FEATURE_LEVEL, CommandKind, ReadKind } from "@rhea/proto";
import type { RegionHandle } from "../base/api.js";
import { leave, open, openAtLevel, put, refused, REGION, sendSnapshot, settled, tell } from "../testing/test-engine.js";
import { saveSnapshot } from "./snapshot-save.js";

describe("a snapshot that takes its time", () => {
  it("is saved of no moment at which work on the engine itself is half done", async () => {
    const { env, kv, region, internal } = await openAtLevel(FEATURE_LEVEL);
    const key = fromLatin1("a");
    await settled(env, region.execute({ kind: CommandKind.CMD_PUT, key, value: fromLatin1("1") }));
    const moments: boolean[] = [];
    const snapshot = kv.snapshot.bind(kv);
    kv.snapshot = (ranges) => {
      moments.push(internal.exclusive === undefined);
      return snapshot(ranges);
    };
    // The save waits for what is applied to become durable; a snapshot begins to replace the state in that time.
    kv.hold();
    internal.markRecordDirty();
    const saved = saveSnapshot(internal, "sent");
    await env.time.settle();
    let finish = (): void => undefined;
    const replaced = internal.runExclusive(() => new Promise<void>((resolve) => (finish = resolve)));
    kv.release();
    await env.time.settle();
    assert.deepEqual(moments, []);
    finish();
    await replaced;
    await saved;
    assert.deepEqual(moments, [true, true]); // one for the descriptor, and one for the rows
  });

  it("is saved where the next entry is a deletion that a crash cut short, and shows nobody half of that where it is installed", async () => {
    const subject = await open();
    for (const key of ["a1", "a2"]) await put(subject, key, "1");
    subject.raft.isCutOff = true;
    const deletion = { kind: CommandKind.CMD_DELETE_RANGE, key: fromLatin1("a"), endKey: fromLatin1("b") };
    subject.region.execute(deletion).catch(() => undefined);
    await subject.env.time.settle();
    subject.kv.lose("da1");
    const { region, internal } = await open(subject);
    const target = await openAtLevel(FEATURE_LEVEL);
    const land = await sendSnapshot(internal, target);
    for (const key of ["a3", "a4"]) await put(target, key, "1"); // its log is as long
    await land(target.internal);
    const readFrom = (reader: RegionHandle) =>
      settled(subject.env, reader.read({ kind: ReadKind.READ_GET, key: fromLatin1("a2"), stale: true }));
    const restarted = await open(target);
    for (const reader of [region, target.region, restarted.region]) {
      await refused(readFrom(reader), "LEADER_NOT_AVAILABLE");
    }
    await settled(target.env, restarted.region.execute(deletion));
    for (const reader of [restarted.region, (await open(target)).region]) {
      assert.equal((await readFrom(reader)).exists, false);
    }
    internal.unfinished = "snapshot";
    await refused(saveSnapshot(internal, "sent"), "REGION_NOT_FOUND");
  });

  it("is neither saved nor put in place where it would fill up the disk, which would end the whole store", async () => {
    const value = Buffer.alloc(100_000, 7);
    const [source, subject] = [await openAtLevel(FEATURE_LEVEL), await openAtLevel(FEATURE_LEVEL)];
    for (const { env, region } of [source, subject]) {
      await settled(env, region.execute({ kind: CommandKind.CMD_PUT, key: fromLatin1("a"), value }));
    }
    subject.env.disk.space = async () => ({ freeBytes: 150_000, totalBytes: 2 ** 40 });
    await assert.rejects(saveSnapshot(subject.internal, "sent"), { code: "DISK_FULL" });
    const land = await sendSnapshot(source.internal, subject);
    const before = subject.kv.get("da");
    await assert.rejects(land(subject.internal), { code: "DISK_FULL" });
    assert.deepEqual([subject.kv.get("da"), subject.internal.isIncomplete], [before, false]);
  });

  it("claims no range that another region took while its files were read", async () => {
    const [source, subject] = [await openAtLevel(FEATURE_LEVEL), await openAtLevel(FEATURE_LEVEL)];
    const land = await sendSnapshot(source.internal, subject);
    await leave(subject);
    tell(subject, REGION, 13, "m", "n");
    const awaiting = subject.engine.internal(REGION);
    assert.ok(awaiting);
    const { disk } = subject.env;
    const openFile = disk.open.bind(disk);
    disk.open = (path, options) => {
      if (path.endsWith("/data")) assert.ok(tell(subject, 50, 51, "a", "b"));
      return openFile(path, options);
    };
    await assert.rejects(land(awaiting), { code: "OPERATION_REFUSED" });
    assert.deepEqual([awaiting.descriptor.start, awaiting.descriptor.end], ["m", "n"]);
  });
});
