import assert from "node:assert/strict";
import { FEATURE_LEVEL, MIN_LEVEL, Command, CommandKind, ReadKind, type CommandInit } from "@rhea/proto";
import { RheaError } from "@rhea/common";
import { readFeatureLevel } from "../base/feature-level.js";
import { encodeEntry } from "../format/entry.js";
import { FEATURE_LEVEL_KEY } from "../format/keys.js";
import { openBatchMarkers } from "../overlay/batch-markers.js";
import type { RegionHandle } from "../base/api.js";
import {
  REGION,
  bytes,
  execute,
  get,
  open,
  put,
  refused,
  restart,
  settled,
  type Subject,
} from "../testing/test-engine.js";

const CLIENT = Buffer.alloc(16, 1);

describe("store engine", () => {
  it("puts and gets, also from the entry's bytes alone", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    assert.equal(await get(subject, "a"), "1");
    subject.raft.forgetContexts = true;
    void subject.region.execute({ kind: CommandKind.CMD_PUT, key: bytes("b"), value: bytes("2") });
    await subject.env.time.settle();
    assert.equal(await get(subject, "b"), "2");
  });

  it("makes one entry of all commands of a turn, each seeing the ones before it", async () => {
    const subject = await open();
    const before = subject.region.appliedIndex;
    const put = (value: string) =>
      subject.region.execute({ kind: CommandKind.CMD_PUT_IF_ABSENT, key: bytes("k"), value: bytes(value) });
    const [first, second] = await settled(subject.env, Promise.all([put("1"), put("2")]));
    assert.equal(subject.region.appliedIndex, before + 1);
    assert.deepEqual([first.applied, second.applied], [true, false]);
    assert.equal(Buffer.from(second.value ?? []).toString(), "1");
  });

  it("answers a retry with the first result and applies it once, also after a restart", async () => {
    const subject = await open();
    const command = {
      kind: CommandKind.CMD_GET_SEQUENCE,
      key: bytes("s"),
      step: 10,
      clientId: CLIENT,
      seq: 3,
      lowestOutstanding: 1,
      issuedAt: 5,
    };
    const first = await execute(subject, command);
    const again = await execute(subject, command);
    assert.deepEqual([first.sequenceStart, first.sequenceEnd], [0, 10]);
    assert.deepEqual(again, first);
    const reopened = await restart(subject);
    assert.deepEqual(await execute(reopened, command), first);
    const later = await execute(reopened, { ...command, seq: 4, lowestOutstanding: 4 });
    assert.equal(later.sequenceStart, 10);
    await refused(execute(reopened, command), "SESSION_EXPIRED");
  });

  it("replays what the engine had not made durable before a crash", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    await subject.env.time.settle();
    subject.kv.hold();
    await put(subject, "b", "2");
    await put(subject, "a", "3");
    assert.ok(subject.region.appliedIndex > 6);
    const reopened = await open({ ...subject, kv: subject.kv.clone() });
    await subject.env.time.settle();
    assert.equal(await get(reopened, "a"), "3");
    assert.equal(await get(reopened, "b"), "2");
    assert.equal(reopened.region.appliedIndex, subject.region.appliedIndex);
  });

  it("refuses a region of which the key-value engine lost a batch", async () => {
    const subject = await open();
    for (const key of ["a", "b", "c"]) {
      await put(subject, key, "1");
      await subject.env.time.settle();
    }
    subject.kv.lose("Lm\0\0\0\0\0\0\0\x02");
    const reopened = await open(subject);
    assert.equal(reopened.engine.faults()[0]?.error.code, "CORRUPTION");
    assert.match(reopened.engine.faults()[0]?.error.message ?? "", /lost batch 2/);
    await refused(put(reopened, "a", "2"), "NOT_LEADER");
    assert.equal(subject.raft.lifecycle(REGION), "condemned");
    await reopened.engine.raiseFeatureLevel(1_000);
    assert.equal((await openBatchMarkers(subject.kv)).check.kind, "whole", "later peers are not blamed");
  });

  it("refuses also the child of a later split", async () => {
    const subject = await open();
    for (const key of ["a", "x", "b"]) {
      await put(subject, key, "1");
      await subject.env.time.settle();
    }
    await settled(subject.env, subject.region.split(bytes("m"), 20, [21]));
    subject.kv.lose("Lm\0\0\0\0\0\0\0\x02");
    const { engine } = await open(subject);
    const faulty = engine.faults().map(({ regionId }) => regionId);
    assert.deepEqual(faulty.sort(), [REGION, 20]);
  });

  it("refuses bad commands before the log", async () => {
    const subject = await open();
    const before = subject.region.appliedIndex;
    const { kind, key } = { kind: CommandKind.CMD_PUT, key: bytes("k") };
    await refused(execute(subject, { kind, key: Buffer.alloc(4_097), value: bytes("") }), "KEY_TOO_LARGE");
    await refused(execute(subject, { kind, key: bytes(""), value: bytes("") }), "KEY_TOO_LARGE");
    await refused(execute(subject, { kind, key, value: Buffer.alloc((6 << 20) + 1) }), "VALUE_TOO_LARGE");
    await refused(execute(subject, { kind, key }), "INVALID_ARGUMENT");
    await refused(execute(subject, { kind: CommandKind.CMD_NONE, key }), "VERSION_UNSUPPORTED");
    await refused(
      execute(subject, { kind: CommandKind.CMD_DELETE_RANGE, key: bytes("b"), endKey: bytes("a") }),
      "INVALID_ARGUMENT",
    );
    assert.equal(subject.region.appliedIndex, before);
  });

  it("deletes a range in order with the commands around it", async () => {
    const subject = await open();
    const commands = [
      put(subject, "a1", "x"),
      execute(subject, { kind: CommandKind.CMD_DELETE_RANGE, key: bytes("a"), endKey: bytes("b") }),
      put(subject, "a2", "y"),
      put(subject, "b", "z"),
    ];
    await settled(subject.env, Promise.all(commands));
    assert.deepEqual(
      [await get(subject, "a1"), await get(subject, "a2"), await get(subject, "b")],
      [undefined, "y", "z"],
    );
  });

  it("shows nobody half of a deletion that a crash cut short", async () => {
    const subject = await open();
    for (const key of ["a1", "a2", "b"]) await put(subject, key, "1");
    await subject.env.time.settle();
    subject.kv.write = () => {
      subject.kv.lose("da1");
      return new Promise(() => undefined);
    };
    const range = { kind: CommandKind.CMD_DELETE_RANGE, key: bytes("a"), endKey: bytes("b") };
    void subject.region.execute(range);
    await subject.env.time.settle();
    subject.raft.isCutOff = true;
    const reopened = await open({ ...subject, kv: subject.kv.clone() });
    const stale = (key: string) =>
      settled(subject.env, reopened.region.read({ kind: ReadKind.READ_GET, key: bytes(key), stale: true }));
    await refused(stale("a2"), "LEADER_NOT_AVAILABLE");
    subject.raft.isCutOff = false;
    await put(reopened, "c", "1");
    assert.deepEqual([(await stale("a2")).exists, (await stale("b")).exists], [false, true]);
  });

  it("pages scans both ways and says when a limit cut them", async () => {
    const subject = await open();
    for (const key of ["a", "b", "c", "d"]) await put(subject, key, key);
    const scan = async (kind: 4 | 5, limit: number) => {
      const page = await settled(
        subject.env,
        subject.region.read({ kind, key: bytes("a"), endKey: bytes("d"), limit }),
      );
      return [page.entries.map(({ key }) => Buffer.from(key).toString()).join(""), page.more];
    };
    assert.deepEqual(await scan(ReadKind.READ_SCAN, 2), ["ab", true]);
    assert.deepEqual(await scan(ReadKind.READ_SCAN, 3), ["abc", false]);
    assert.deepEqual(await scan(ReadKind.READ_REVERSE_SCAN, 2), ["cb", true]);
  });

  it("scans sequences apart from values, with their next numbers as digits", async () => {
    const subject = await open();
    await put(subject, "a", "value");
    for (const key of ["b", "c"])
      await settled(
        subject.env,
        subject.region.execute({ kind: CommandKind.CMD_GET_SEQUENCE, key: bytes(key), step: 12 }),
      );
    const page = await settled(subject.env, subject.region.read({ kind: ReadKind.READ_SCAN_SEQUENCES, limit: 1 }));
    const found = page.entries.flatMap(({ key, value }) => [key, value].map((each) => Buffer.from(each).toString()));
    assert.deepEqual([found, page.more], [["b", "12"], true]);
  });

  it("fails waiting and later commands with NOT_LEADER when leadership goes, reads stay possible", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    const waiting = subject.region.execute({ kind: CommandKind.CMD_PUT, key: bytes("a"), value: bytes("2") });
    subject.raft.setLeader(REGION, false);
    await refused(settled(subject.env, waiting), "NOT_LEADER");
    await refused(put(subject, "a", "3"), "NOT_LEADER");
    assert.equal(await get(subject, "a"), "1");
  });

  it("takes a peer with a damaged value out and never answers a wrong value", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    await subject.env.time.settle();
    const stored = subject.kv.get("da");
    assert.ok(stored);
    stored[stored.length - 1] = 0;
    await refused(get(subject, "a"), "CORRUPTION");
    assert.equal(subject.region.state, "error");
    assert.equal(subject.engine.faults()[0]?.regionId, REGION);
  });

  it("sends readers of a peer that cannot go on to the others, whatever the reason", async () => {
    const subject = await open();
    const { internal: region } = subject;
    assert.ok(region.node);
    const why = "its snapshot overlaps region 9 on this store";
    region.node = { ...region.node, readIndex: () => Promise.reject(new RheaError("OPERATION_REFUSED", why)) };
    const error = await refused(get(subject, "a"), "LEADER_NOT_AVAILABLE");
    assert.match(error.message, /^region \d+: its peer on store \d+ cannot serve, another may: .*overlaps region 9/);
    assert.equal(error.details.regionId, REGION);
  });

  it("takes only deletes while a volume is short of space", async () => {
    const free = { bytes: 1 << 30 };
    const subject = await open();
    subject.env.disk.space = async () => ({ freeBytes: free.bytes, totalBytes: 1 << 40 });
    await put(subject, "a", "1");
    free.bytes = 1 << 20;
    await subject.env.time.advance(1_000);
    await refused(put(subject, "a", "2"), "DISK_FULL");
    await execute(subject, { kind: CommandKind.CMD_DELETE, key: bytes("a") });
    assert.equal(await get(subject, "a"), undefined);
    free.bytes = 1 << 30;
    await subject.env.time.advance(1_000);
    await put(subject, "a", "3");
  });

  it("raises the disk of an earlier release to the lowest feature level when it opens", async () => {
    const subject = await open();
    await settled(subject.env, subject.engine.close());
    subject.kv.lose(FEATURE_LEVEL_KEY);
    assert.equal(readFeatureLevel((await open(subject)).kv), MIN_LEVEL);
  });

  it("learns the feature level from an entry that was made for it, also for its next start", async () => {
    const subject = await open();
    assert.equal(subject.engine.featureLevel, MIN_LEVEL);
    const data = encodeEntry({ timestamp: 1, version: 1, confVer: 1, featureLevel: FEATURE_LEVEL });
    subject.internal.node?.apply({ data });
    await subject.env.time.settle();
    assert.equal(subject.engine.featureLevel, FEATURE_LEVEL);
    const again = await restart(subject);
    assert.equal(again.engine.featureLevel, FEATURE_LEVEL);
  });

  it("puts the peer into error at a command version that it does not know", async () => {
    const subject = await open();
    subject.internal.node?.apply({ data: Buffer.from([99, 1, 2]) });
    await subject.env.time.settle();
    assert.equal(subject.engine.faults()[0]?.error.code, "VERSION_UNSUPPORTED");
    await refused(put(subject, "a", "1"), "NOT_LEADER");
  });
});

describe("a peer that cannot go on", () => {
  it("applies nothing of an entry with a command that it does not know", async () => {
    const subject = await open();
    const encode = (command: CommandInit): Uint8Array => Command.encode(command).finish();
    const take = { kind: CommandKind.CMD_GET_SEQUENCE, key: bytes("s"), step: 1 };
    const commands = [encode(take), encode({ kind: CommandKind.CMD_NONE, key: bytes("s") })];
    const data = encodeEntry({ timestamp: 1, version: 1, confVer: 1, featureLevel: 12, commands });
    subject.internal.node?.apply({ data });
    await subject.env.time.settle();
    assert.equal(subject.engine.faults()[0]?.error.code, "VERSION_UNSUPPORTED");
    await settled(subject.env, subject.engine.close());
    assert.equal(subject.kv.get("ss"), undefined, "the new version replays the entry from its start");
  });

  it("answers all that it took, as others may apply it, and applies nothing of an entry that meets a damaged value", async () => {
    const subject = await open();
    const { region } = subject;
    await put(subject, "a", "1");
    await subject.env.time.settle();
    subject.kv.plant("da", Buffer.from([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14]));
    const write = (kind: CommandKind, key: string) => {
      const command = { kind, key: bytes(key), value: bytes("2"), step: 1 };
      return refused(settled(subject.env, region.execute(command)), "CORRUPTION");
    };
    const fates = await Promise.all([
      write(CommandKind.CMD_GET_SEQUENCE, "s"),
      write(CommandKind.CMD_GET_AND_PUT, "a"),
      write(CommandKind.CMD_PUT, "c"),
    ]);
    assert.deepEqual(
      fates.map(({ details }) => details.maybeApplied),
      [true, true, true],
    );
    await settled(subject.env, subject.engine.close());
    assert.equal(subject.kv.get("ss"), undefined);
    assert.equal(subject.kv.get("dc"), undefined);
  });
});

describe("split", () => {
  async function splitAt(subject: Subject, key: string): Promise<RegionHandle> {
    await settled(subject.env, subject.region.split(bytes(key), 20, [21]));
    subject.raft.setLeader(20, true);
    const child = subject.engine.region(20);
    assert.ok(child);
    return child;
  }

  it("gives the child the upper half with data, sessions and revision, and both a new version", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    const session = { clientId: CLIENT, seq: 1, lowestOutstanding: 1, issuedAt: 1 };
    const write = { kind: CommandKind.CMD_PUT_IF_ABSENT, key: bytes("x"), value: bytes("9"), ...session };
    const first = await execute(subject, write);
    const child = await splitAt(subject, "m");
    assert.deepEqual(subject.region.descriptor.epoch, { confVer: 1, version: 2 });
    assert.deepEqual([child.descriptor.start, child.descriptor.end, child.descriptor.epoch.version], ["m", "", 2]);
    assert.equal(await get(subject, "a"), "1");
    const again = await settled(subject.env, child.execute(write));
    assert.equal(again.applied, true);
    assert.equal(again.revision, first.revision);
    assert.equal(child.getLocal(bytes("x"))?.toString(), "9");
    const error = await refused(put(subject, "x", "2"), "KEY_NOT_IN_REGION");
    assert.deepEqual(
      error.details.currentRegions?.map(({ regionId }) => regionId),
      [REGION, 20],
    );
  });

  it("refuses at apply what was queued behind it with the old version", async () => {
    const subject = await open();
    const split = subject.region.split(bytes("m"), 20, [21]);
    const behind = subject.region.execute({ kind: CommandKind.CMD_PUT, key: bytes("x"), value: bytes("1") });
    const outcome = refused(behind, "EPOCH_NOT_MATCH");
    await settled(subject.env, split);
    const error = await settled(subject.env, outcome);
    assert.deepEqual(
      error.details.currentRegions?.map(({ regionId }) => regionId),
      [REGION, 20],
    );
    assert.equal(subject.engine.region(20)?.getLocal(bytes("x")), undefined);
  });

  it("is refused outside the range and with too few peer ids", async () => {
    const subject = await open();
    await splitAt(subject, "m");
    await refused(settled(subject.env, subject.region.split(bytes("m"), 30, [31])), "OPERATION_REFUSED");
    await refused(settled(subject.env, subject.region.split(bytes("c"), 30, [])), "OPERATION_REFUSED");
  });

  it("survives a crash before the child's log record: the child starts from its records", async () => {
    const subject = await open();
    await put(subject, "x", "1");
    await splitAt(subject, "m");
    await settled(subject.env, subject.engine.close());
    const reopened = await open({ kv: subject.kv, env: subject.env }); // with an empty log
    assert.equal(reopened.engine.region(20)?.getLocal(bytes("x"))?.toString(), "1");
    assert.equal(reopened.engine.region(20)?.appliedIndex, 5);
    assert.equal(reopened.engine.faults().length, 1, "the parent has data but no log: condemned");
  });
});
