import assert from "node:assert/strict";
import {
  Command,
  CommandKind,
  FEATURE_LEVEL,
  LIMITS,
  ReadKind,
  Sweep,
  type CommandInit,
  type SweepInit,
} from "@rhea/proto";
import { encodeEntry } from "../format/entry.js";
import { applyStateKey } from "../format/keys.js";
import { decodeApplyState } from "../format/region-record.js";
import { rowsInEngine } from "../retention/retained-rows.js";
import {
  REGION,
  bytes,
  execute,
  get,
  openAtLevel,
  put,
  refused,
  restart,
  sendSnapshot,
  settled,
  type Subject,
} from "../testing/test-engine.js";

const { CMD_PUT, CMD_PUT_LIST, CMD_MERGE, CMD_SWEEP, CMD_COMPARE_AND_WRITE_ALL } = CommandKind;
const open = () => openAtLevel(FEATURE_LEVEL);
const putFor = (subject: Subject, key: string, ttlMs: number, value = "v") =>
  execute(subject, { kind: CMD_PUT, key: bytes(key), value: bytes(value), ttlMs });
const putMany = (subject: Subject, prefix: string, count: number, ttlMs = 0) => {
  const entries = Array.from({ length: count }, (_, i) => ({ key: bytes(`${prefix}${i}`), value: bytes("v") }));
  return execute(subject, { kind: CMD_PUT_LIST, entries, ttlMs });
};
const sweep = (subject: Subject, step: SweepInit) =>
  execute(subject, { kind: CMD_SWEEP, value: Sweep.encode(step).finish() });
const isStored = ({ kv }: Subject, engineKey: string): boolean => kv.get(engineKey) !== undefined;

describe("a read of a key whose time is up", () => {
  it("waits for one entry, however many ask, and the key stays gone after a restart", async () => {
    const subject = await open();
    const { env, region } = subject;
    await putFor(subject, "k", 500);
    const index = region.appliedIndex;
    await env.time.advance(499);
    assert.deepEqual([await get(subject, "k"), region.appliedIndex], ["v", index]);
    await env.time.advance(1);
    const reads = Array.from({ length: 50 }, () => region.read({ kind: ReadKind.READ_GET, key: bytes("k") }));
    assert.ok((await settled(env, Promise.all(reads))).every(({ exists }) => !exists));
    assert.equal(region.appliedIndex, index + 1);
    assert.equal(await get(await restart(subject), "k"), undefined);
  });

  it("is sent to the leader by a follower, unless it may be stale", async () => {
    const subject = await open();
    const { env, region, raft } = subject;
    await putFor(subject, "k", 500);
    raft.setLeader(REGION, false);
    assert.equal(await get(subject, "k"), "v");
    await env.time.advance(500);
    await refused(get(subject, "k"), "NOT_LEADER");
    assert.equal((await region.read({ kind: ReadKind.READ_GET, key: bytes("k"), stale: true })).exists, false);
  });

  it("ends though other keys fall due during each of its entries", async () => {
    const subject = await open();
    const { env, region, internal } = subject;
    for (let i = 1; i <= 50; i++) await putFor(subject, `k${i}`, i);
    await env.time.advance(10);
    const node = internal.requireNode();
    const apply = node.apply.bind(node);
    node.apply = (task) => void env.time.plan(3, () => apply(task));
    const { entries } = await env.time.finish(region.read({ kind: ReadKind.READ_SCAN }));
    assert.equal(entries.length, 40);
  });
});

describe("the sweep", () => {
  it("deletes expired rows of every namespace and nothing else, and then the region is idle @slow", async () => {
    const subject = await open();
    const { env, region, kv } = subject;
    await putMany(subject, "a", 3_000, 500);
    await putFor(subject, "later", 20_000);
    await put(subject, "stays", "v");
    const lock = { acquirer: Buffer.alloc(16, 1), claim: 1, leaseMs: 1_000 };
    await execute(subject, { kind: CommandKind.CMD_LOCK, key: bytes("lock"), lock });
    await env.time.advance(1_000);
    const stored = () =>
      ["da0", "da999", "da2999", "klock", "dlater", "dstays"].filter((key) => isStored(subject, key));
    assert.deepEqual(stored(), ["da0", "da999", "da2999", "dlater", "dstays"], "an expiry group has a grace period");
    await env.time.advance(3_000);
    assert.deepEqual(stored(), ["dlater", "dstays"]);
    await env.time.advance(20_000);
    assert.deepEqual(stored(), ["dstays"]);
    const index = region.appliedIndex;
    const restarted = await restart(subject);
    restarted.kv.iterate = () => assert.fail("a walk");
    await env.time.advance(600_000);
    assert.equal(restarted.region.appliedIndex, index);
    assert.equal(decodeApplyState(kv.get(applyStateKey(REGION)) ?? assert.fail()).earliestExpiry, undefined);
  });

  it("spares rows that were written again, and reads only so much of them", async () => {
    const subject = await open();
    const { env, internal } = subject;
    for (const key of ["a", "b", "c", "d", "e"]) await putFor(subject, key, 1);
    await env.time.advance(1);
    await sweep(subject, { begins: true });
    await putFor(subject, "b", 50_000);
    await put(subject, "c", "v");
    await put(subject, "d", "x".repeat(3 << 20));
    await sweep(subject, { rows: ["da", "db", "dc", "dd", "de"].map(bytes), ends: internal.expiries.scanIndex });
    const stored = () => ["a", "b", "c", "d", "e"].filter((key) => isStored(subject, `d${key}`)).join("");
    assert.equal(stored(), "bcde");
    await env.time.advance(1_000);
    assert.equal(stored(), "bcd");
  });

  it("remembers what was written during a scan, and takes no result of a scan but the newest", async () => {
    const subject = await open();
    const { expiries, time } = subject.internal;
    await putFor(subject, "a", 100);
    await sweep(subject, { begins: true });
    const older = expiries.scanIndex;
    await sweep(subject, { begins: true });
    await putFor(subject, "b", 700);
    await sweep(subject, { ends: older });
    assert.equal(expiries.earliest, time.timestamp + 100);
    await sweep(subject, { ends: expiries.scanIndex, earliest: time.timestamp + 900 });
    assert.equal(expiries.earliest, time.timestamp + 700);
  });

  it("goes on in both halves of a split, and on a replica made from a snapshot", async () => {
    const [subject, other] = [await open(), await open()];
    await putFor(subject, "a", 500);
    await putFor(subject, "z", 500);
    const land = await settled(subject.env, sendSnapshot(subject.internal, other));
    await settled(other.env, land(other.internal));
    assert.equal(other.internal.expiries.earliest, subject.internal.time.timestamp + 500);
    await settled(subject.env, subject.region.split(bytes("m"), 20, [21]));
    subject.raft.setLeader(20, true);
    await subject.env.time.advance(1_000);
    assert.deepEqual([isStored(subject, "da"), isStored(subject, "dz")], [false, false]);
  });

  it("comes though the store restarts more often than the TTL @slow", async () => {
    let subject = await open();
    await putFor(subject, "k", 3_600_000);
    for (let minutes = 0; minutes < 80; minutes += 4) {
      assert.ok(minutes > 60 || isStored(subject, "dk"));
      await subject.env.time.advance(240_000);
      subject = await restart(subject);
    }
    assert.equal(isStored(subject, "dk"), false);
  });
});

describe("commands with a TTL or a deletion", () => {
  const [key, value] = [bytes("k"), bytes("v")];

  it("are not read into what an older leader has logged without knowing the fields", async () => {
    const subject = await open();
    const command = { kind: CommandKind.CMD_COMPARE_AND_PUT_ALL, entries: [{ key, value, remove: true }], ttlMs: 1 };
    // An entry whose `remove` is no valid number.
    const poison = Buffer.from([8, CMD_PUT_LIST, 82, 16, 10, 1, 120, 32, ...Array<number>(11).fill(0x80), 0]);
    const { epoch } = subject.region.descriptor;
    const data = encodeEntry({
      timestamp: 5,
      ...epoch,
      featureLevel: 3,
      commands: [Command.encode(command).finish(), poison],
    });
    subject.internal.requireNode().apply({ data });
    await subject.env.time.advance(10);
    assert.deepEqual([await get(subject, "k"), await get(subject, "x")], ["v", ""]);
  });

  it("are refused with a TTL or a deletion where it would be overlooked, or with a TTL over the limit", async () => {
    const subject = await open();
    const commands: CommandInit[] = [
      { kind: CMD_PUT, key, value, ttlMs: LIMITS.ttlMs + 1 },
      { kind: CommandKind.CMD_GET_SEQUENCE, key, step: 1, ttlMs: 1 },
      { kind: CMD_PUT_LIST, entries: [{ key, value, ttlMs: 1 }] },
      { kind: CommandKind.CMD_COMPARE_AND_PUT_ALL, entries: [{ key, remove: true }] },
    ];
    for (const command of commands) await refused(execute(subject, command), "INVALID_ARGUMENT");
  });

  it("copy one large value in an entry at most, and charge it", async () => {
    const subject = await open();
    await put(subject, "k", "x".repeat(5 << 20));
    const encoded = Command.encode({ kind: CMD_MERGE, key, value }).finish();
    const seen = { merged: 0, dropped: 0, charged: 0 };
    const sink = {
      command: () => seen.merged++,
      read: () => assert.fail(),
      error: (_: number, { code }: { code: string }) => void (seen.dropped += Number(code === "PROPOSAL_DROPPED")),
      onValuesRead: (read: number) => void (seen.charged += read),
    };
    for (let id = 0; id < 100; id++)
      subject.internal.proposals.submit({ id, sink, command: Command.decode(encoded), bytes: encoded }, undefined);
    await subject.env.time.settle();
    assert.deepEqual(seen, { merged: 1, dropped: 99, charged: 5 << 20 });
  });

  it("count expired values among those that an entry may read", async () => {
    const subject = await open();
    const keys = ["a", "b", "c"];
    for (const each of keys) await putFor(subject, each, 1, "x".repeat(3 << 20));
    await subject.env.time.advance(1);
    const kind = CommandKind.CMD_PUT_IF_ABSENT;
    const calls = keys.map((each) => subject.region.execute({ kind, key: bytes(each), value }));
    const outcomes = await settled(subject.env, Promise.allSettled(calls));
    assert.deepEqual(
      outcomes.map(({ status }) => status),
      ["fulfilled", "fulfilled", "rejected"],
    );
  });
});

describe("an export of a replica", () => {
  it("leaves out what has expired, and gives the rest the time that it has left", async () => {
    const subject = await open();
    await putFor(subject, "a", 100);
    await putFor(subject, "b", 500);
    await subject.env.time.advance(100);
    await put(subject, "c", "v");
    const slices = rowsInEngine(subject.kv.snapshot(), subject.region.descriptor, subject.internal.time.timestamp);
    assert.deepEqual((await Array.fromAsync(slices)).flat(), [
      { kind: "value", key: bytes("b"), value: bytes("v"), ttlMs: 400 },
      { kind: "value", key: bytes("c"), value: bytes("v") },
    ]);
  });
});

describe("a comparison of many large values that have expired", () => {
  for (const [what, value] of [
    ["short", bytes("v")],
    ["long", Buffer.alloc(2 << 20)],
  ] as const) {
    it(`is put off, and gets further at its next attempt, as a ${what} command`, async () => {
      const subject = await open();
      const keys = ["a", "b", "c"];
      for (const key of keys) await putFor(subject, key, 100, "x".repeat(3 << 19));
      await subject.env.time.advance(150);
      const entries = keys.map((key) => ({ key: bytes(key), value }));
      const compare = () => execute(subject, { kind: CMD_COMPARE_AND_WRITE_ALL, entries });
      await refused(compare(), "PROPOSAL_DROPPED");
      assert.equal((await compare()).applied, true);
    });
  }
});

describe("a read with a bound on its age", () => {
  it("hides a key whose time is up without an entry, so that it needs no quorum", async () => {
    const subject = await open();
    await putFor(subject, "a", 100);
    await subject.env.time.advance(150);
    const { appliedIndex } = subject.internal;
    const read = subject.region.read({ kind: ReadKind.READ_GET, key: bytes("a"), maxStalenessMs: 1_000 });
    assert.deepEqual([(await settled(subject.env, read)).exists, subject.internal.appliedIndex], [false, appliedIndex]);
  });
});
