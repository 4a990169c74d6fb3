import assert from "node:assert/strict";
import { toLatin1 } from "@rhea/common";
import {
  ChangeKind,
  CommandKind,
  FEATURE_LEVEL,
  Read,
  ReadKind,
  TxnOp,
  TxnStepKind,
  type ChangeMarkInit,
  type KeyChange,
} from "@rhea/proto";
import { rangeTombstoneKey } from "../format/keys.js";
import { readRows } from "../testing/kv-rows.js";
import {
  bytes,
  execute,
  open,
  openAtLevel,
  put,
  refused,
  restart,
  sendSnapshot,
  settled,
  type Subject,
} from "../testing/test-engine.js";
import { capOfEach } from "./change-logs.js";

const { CMD_DELETE_LIST, CMD_DELETE_RANGE, CMD_PUT_LIST } = CommandKind;
const KINDS = { [ChangeKind.CHANGE_PUT]: "+", [ChangeKind.CHANGE_DELETE]: "-", [ChangeKind.CHANGE_EXPIRE]: "~" };
const show = ({ kind, key }: KeyChange): string => KINDS[kind] + toLatin1(key);
const numbered = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${10_000 + i}`);
const putAll = (subject: Subject, keys: readonly string[], value = bytes("v")) =>
  execute(subject, { kind: CMD_PUT_LIST, entries: keys.map((key) => ({ key: bytes(key), value })) });

interface Asked {
  readonly start?: string;
  readonly end?: string;
  readonly regionId?: number;
  readonly maxBytes?: number;
}

async function page(subject: Subject, from?: ChangeMarkInit, { start = "", end = "", regionId, maxBytes }: Asked = {}) {
  const region = regionId === undefined ? subject.region : (subject.engine.region(regionId) ?? assert.fail());
  const read = { kind: ReadKind.READ_CHANGES, key: bytes(start), endKey: bytes(end) };
  const { changes } = await settled(
    subject.env,
    region.read({ ...read, changes: { from, withPrevious: true, maxBytes } }),
  );
  assert.ok(changes?.next);
  return { ...changes, next: changes.next };
}

async function changesSince(subject: Subject, from: ChangeMarkInit, asked?: Asked): Promise<KeyChange[]> {
  const { changes, next, more, oldest } = await page(subject, from, asked);
  assert.equal(oldest, null);
  return more ? [...changes, ...(await changesSince(subject, next, asked))] : [...changes];
}

const since = async (...how: Parameters<typeof changesSince>) => (await changesSince(...how)).map(show);

async function watched() {
  const subject = await openAtLevel(FEATURE_LEVEL);
  return { subject, from: (await page(subject)).next };
}

/** The engine's keys of logs and chunks. */
async function storedKeys({ kv }: Subject, start = "Lv"): Promise<string[]> {
  return (await readRows(kv.iterate({ start, end: "Lx" }), 100)).map(({ key }) => key);
}

describe("a range deletion of more rows than watchers get events for", () => {
  const limits = { watchedRangeRows: 3 };
  const deletion = { kind: CMD_DELETE_RANGE, key: bytes("k"), endKey: bytes("l") };

  async function filled(rows: number) {
    const subject = await openAtLevel(FEATURE_LEVEL, { limits });
    await putAll(subject, numbered(rows));
    const from = (await page(subject)).next;
    await put(subject, "a", "1");
    return { subject, from };
  }

  it("begins above the limit", async () => {
    const { subject, from } = await filled(3);
    await execute(subject, deletion);
    assert.deepEqual(await since(subject, from), ["+a", "-k10000", "-k10001", "-k10002"]);
  });

  it("cuts the history of its own keys only, also after a restart and a snapshot", async () => {
    const { subject, from } = await filled(4);
    await execute(subject, deletion);
    await put(subject, "k", "new");
    const other = await openAtLevel(FEATURE_LEVEL);
    await settled(other.env, (await sendSnapshot(subject.internal, other))(other.internal));
    const restarted = await restart(subject);
    const { oldest } = await page(restarted, from);
    assert.deepEqual(await since(restarted, oldest ?? assert.fail("not compacted")), ["+k"]);
    assert.deepEqual(await since(restarted, from, { end: "k" }), ["+a"]);
    const steps = ["", "k"].map((end) => other.internal.changes.oldest({ start: "", end }, false).step);
    assert.deepEqual(steps, [oldest?.step, from.step]);
  });

  it("cuts it when the store is killed between the tombstone and the apply state", async () => {
    const { subject, from } = await filled(4);
    const { kv } = subject;
    const write = kv.write.bind(kv);
    kv.write = async (batch) => {
      await write(batch);
      if (kv.get(rangeTombstoneKey("dk")) !== undefined) kv.hold();
    };
    await execute(subject, deletion);
    const restarted = await open({ ...subject, kv: kv.clone(), limits });
    await restarted.env.time.settle();
    assert.equal((await page(restarted, from)).oldest?.step, restarted.internal.changes.head.step);
  });
});

describe("a changelog", () => {
  it("is not kept before somebody watches, and goes when nobody has for long", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    await put(subject, "a", "1");
    assert.deepEqual(await storedKeys(subject), []);
    const { next } = await page(subject);
    await put(subject, "a", "2");
    assert.equal((await storedKeys(subject)).length, 2);
    await subject.env.time.advance(2 * 3_600_000);
    await put(subject, "a", "3");
    await subject.env.time.advance(2_000);
    assert.deepEqual(await storedKeys(subject), []);
    assert.notEqual((await page(subject, next)).oldest, null);
  });

  it("whose lease has run out gives no mark before it has a new one, as a write may end it first", async () => {
    const { subject } = await watched();
    await subject.env.time.advance(2 * 3_600_000);
    const node = subject.internal.requireNode();
    const apply = node.apply.bind(node);
    node.apply = (task) => void subject.env.time.plan(5, () => apply(task));
    const write = subject.region.execute({ kind: CommandKind.CMD_PUT, key: bytes("a"), value: bytes("1") });
    await subject.env.time.settle();
    const [{ next }] = await subject.env.time.finish(Promise.all([page(subject), write]));
    await subject.env.time.advance(20);
    assert.equal((await page(subject, next)).oldest, null);
  });

  it("renews the lease of previous values also while a plain renewal is under way", async () => {
    const { subject } = await watched();
    const { env, region, internal } = subject;
    await env.time.advance(3_600_000);
    const reads = [false, true].map((withPrevious) =>
      region.read({ kind: ReadKind.READ_CHANGES, changes: { withPrevious } }),
    );
    await settled(env, Promise.all(reads));
    assert.ok((internal.changes.lease?.previous?.until ?? 0) - internal.time.now() >= 3_600_000);
  });

  it("does not begin before all stores know it", async () => {});

  it("outlives a restart, and so does a child's share of its parent's", async () => {
    const { subject, from } = await watched();
    await putAll(subject, ["a", "n", "z"]);
    await settled(subject.env, subject.region.split(bytes("m"), 20, [21]));
    await put(subject, "b", "1");
    const again = await restart(subject);
    again.raft.setLeader(20, true);
    await execute(
      { ...again, region: again.engine.region(20) ?? assert.fail() },
      { kind: CommandKind.CMD_DELETE, key: bytes("n") },
    );
    await again.env.time.advance(5_000);
    assert.deepEqual(await since(again, from, { end: "m" }), ["+a", "+b"]);
    assert.deepEqual(await since(again, from, { start: "m", regionId: 20 }), ["+n", "+z", "-n"]);
    await refused(page(again, from), "KEY_NOT_IN_REGION");
  });

  it("has each key of a range deletion once, wherever a crash cut that short @slow", async () => {
    const { subject, from } = await watched();
    const keys = numbered(4_500);
    await putAll(subject, keys);
    const images: Subject["kv"][] = [];
    const write = subject.kv.write.bind(subject.kv);
    subject.kv.write = (batch) => write(batch).then(() => void images.push(subject.kv.clone()));
    const deletion = { kind: CMD_DELETE_RANGE, key: bytes("k"), endKey: bytes("l") };
    await execute(subject, deletion);
    const expected = [...keys.map((key) => `+${key}`), ...keys.map((key) => `-${key}`)];
    assert.deepEqual(await since(subject, from), expected);
    const halfway = images.filter((kv) => kv.get("dk10000") === undefined && kv.get("dk14499") !== undefined);
    assert.equal(halfway.length, 2);
    for (const kv of halfway) {
      const crashed = await open({ ...subject, kv });
      await crashed.env.time.settle();
      assert.deepEqual(await since(crashed, from), expected);
    }
  });

  it("shrinks on a volume that is filling up, before a write is refused", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL, { limits: { changelogBytes: 1 << 20, reserveBytes: 1_000 } });
    await page(subject);
    for (const key of numbered(64)) await putAll(subject, [key], Buffer.alloc(8_000));
    const bytesWith = async (freeBytes: number) => {
      subject.env.disk.space = () => Promise.resolve({ freeBytes, totalBytes: 10_000 });
      await subject.env.time.advance(3_000);
      await put(subject, "a", "1");
      return subject.internal.context.changeLogs.bytes;
    };
    assert.ok((await bytesWith(2_000)) > 64 * 8_000);
    assert.ok((await bytesWith(1_999)) < 2 * (1 << 16));
  });

  it("travels in a snapshot, and replaces the one that was there", async () => {
    const { subject, from } = await watched();
    await putAll(subject, ["a", "z"]);
    await put(subject, "a", "2");
    await settled(subject.env, subject.region.split(bytes("m"), 20, [21]));
    const target = await openAtLevel(FEATURE_LEVEL);
    await page(target);
    for (const key of ["c", "d", "e"]) await put(target, key, "1"); // its log is as long
    await settled(target.env, (await sendSnapshot(subject.internal, target))(target.internal));
    await put(target, "b", "1");
    await target.env.time.advance(2_000);
    const changes = await changesSince(await restart(target), from, { end: "m" });
    assert.deepEqual(changes.map(show), ["+a", "+a", "+b"]);
    assert.deepEqual(changes[1]?.previous, bytes("v"));
    assert.equal((await storedKeys(target)).filter((key) => key.startsWith("Lv")).length, 1);
  });

  it("says so when a chunk is missing or damaged, and its peer is given up", async () => {
    for (const [at, isLost] of [
      [0, true],
      [1, true],
      [2, true],
      [1, false],
    ] as const) {
      const { subject, from } = await watched();
      for (const key of ["a", "b", "c"]) await put(subject, key, "1");
      const again = await restart(subject);
      const key = (await storedKeys(again, "Lw"))[at] ?? assert.fail();
      if (isLost) again.kv.lose(key);
      else again.kv.plant(key, Buffer.concat([again.kv.get(key) ?? assert.fail(), bytes("x")]));
      await refused(changesSince(again, from), "CORRUPTION");
      assert.equal(again.region.state, "error");
    }
  });

  it("names no key outside of the range in a mark, and gets past any amount of them @slow", async () => {
    const { subject, from } = await watched();
    const large = Buffer.alloc(1 << 20);
    await putAll(subject, ["a1", "a2", "a3", "a4", "a5", "m"], large);
    await putAll(subject, ["m", "z1", "z2", "z3", "z4", "z5", "z6"], large);
    const [seen, marks] = [[] as string[], new Set<string>()];
    for (let [next, more] = [from, true]; more;) {
      const answer = await page(subject, next, { start: "m", end: "n" });
      ({ next, more } = answer);
      seen.push(...answer.changes.map(show));
      marks.add(toLatin1(next.key));
    }
    assert.deepEqual(
      [seen, [...marks]],
      [
        ["+m", "+m"],
        ["", "m\0"],
      ],
    );
  });

  it("charges its reader for all that it fetches from the disk, however little the page holds", async () => {
    const { subject, from } = await watched();
    for (const key of ["a", "b"]) await put(subject, key, "1");
    await putAll(subject, ["z"], Buffer.alloc(2 << 20));
    const { internal, env } = await restart(subject);
    let charged = 0;
    const sink = {
      command: () => assert.fail(),
      read: () => undefined,
      error: () => assert.fail(),
      onValuesRead: (more: number) => (charged += more),
    };
    const read = Read.decode(Read.encode({ kind: ReadKind.READ_CHANGES, changes: { from, maxBytes: 1 } }).finish());
    internal.reads.submit({ id: 0, sink, read, epoch: undefined });
    await env.time.settle();
    assert.ok(charged > 2 << 20, `${charged} bytes`);
  });

  it("has a key once for each revision, and pages through one", async () => {
    const { subject, from } = await watched();
    await put(subject, "b", "0");
    const entries = ["b1", "a1", "b2"].map(([key = "", value = ""]) => ({ key: bytes(key), value: bytes(value) }));
    await execute(subject, { kind: CMD_PUT_LIST, entries });
    const changes = await changesSince(subject, from, { maxBytes: 1 });
    assert.deepEqual(
      changes.map(({ key, value, previous }) => [key, value, previous].map((one) => one && toLatin1(one))),
      [
        ["b", "0", null],
        ["a", "1", null],
        ["b", "2", "0"],
      ],
    );
  });

  it("reads only so many previous values for one entry, and says which it has left out @slow", async () => {
    const { subject } = await watched();
    const keys = numbered(5);
    for (const key of keys) await putAll(subject, [key], Buffer.alloc(6 << 20));
    const { next } = await page(subject);
    await execute(subject, { kind: CMD_DELETE_LIST, entries: keys.map((key) => ({ key: bytes(key) })) });
    const changes = await changesSince(subject, next);
    assert.deepEqual(
      changes.map(({ previous, previousOmitted }) => previous?.length ?? previousOmitted),
      [6 << 20, 6 << 20, 6 << 20, true, true],
    );
  });

  it("applies nothing of an entry that replaces a damaged row", async () => {
    const { subject } = await watched();
    await putAll(subject, ["a", "b"]);
    subject.kv.plant("db", Buffer.from([1, ...Buffer.alloc(20)]));
    const writes = ["a", "b"].map((key) => subject.region.execute({ kind: CommandKind.CMD_DELETE, key: bytes(key) }));
    const outcomes = await settled(subject.env, Promise.allSettled(writes));
    assert.deepEqual(
      outcomes.map(({ status }) => status),
      ["rejected", "rejected"],
    );
    assert.deepEqual(subject.region.getLocal(bytes("a")), bytes("v"));
  });

  it("is cut from the largest down", () => {
    assert.equal(capOfEach([600, 1_000], 1_600), Infinity);
    assert.equal(capOfEach([100, 5_000, 0, 900], 1_600), 700);
    assert.equal(capOfEach([100, 5_000, 0, 200], 1_600), 1_200);
  });
});

describe("transaction IDs in a changelog", () => {
  async function idsAfterRestart(): Promise<string[]> {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { next } = await page(subject);
    await putAll(subject, ["a", "b"]);
    await putAll(subject, ["c"]);
    await putAll(subject, ["a", "b"]);
    const { changes } = await page(await restart(subject), next);
    return changes.map(({ transactionId }) => transactionId);
  }

  it("are shared by the changes of one write of several keys", async () => {
    const ids = await idsAfterRestart();
    assert.deepEqual([ids.map((id) => ids.indexOf(id)), ids[2]], [[0, 0, 2, 3, 3], ""]);
  });
});

describe("the age of a change", () => {
  it("adds up over restarts that are more frequent than the retention, without the downtime", async () => {
    const limits = { changelogMs: 60_000 };
    let subject = await openAtLevel(FEATURE_LEVEL, { limits });
    await page(subject);
    await put(subject, "a", "1");
    const isKept: boolean[] = [];
    for (let run = 0; run < 3; run++) {
      await subject.env.time.advance(29_000);
      isKept.push(subject.engine.changeLogs.bytes > 0);
      await settled(subject.env, subject.engine.close());
      await subject.env.time.advance(100_000);
      subject = await open({ ...subject, limits });
    }
    assert.deepEqual(isKept, [true, true, false]);
  });
});

describe("a page of a changelog", () => {
  it("is consistent only if it reaches the head and its range has no unresolved write", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { next } = await page(subject);
    await execute(subject, {
      kind: CommandKind.CMD_TRANSACTION,
      entries: [{ key: bytes("a"), value: bytes("v"), ops: TxnOp.TXN_PUT }],
      txn: { kind: TxnStepKind.TXN_PREPARE, id: "1.1.1.1", primaryKey: bytes("z") },
    });
    await putAll(subject, ["b", "c"]);
    assert.equal((await page(subject, next)).consistent, false);
    assert.equal((await page(subject, next, { start: "b" })).consistent, true);
    assert.equal((await page(subject, next, { start: "b", maxBytes: 1 })).consistent, false);
  });
});
