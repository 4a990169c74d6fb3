import assert from "node:assert/strict";
import { CommandKind, FEATURE_LEVEL } from "@rhea/proto";
import { applyStateKey } from "../format/keys.js";
import { encodeApplyState } from "../format/region-record.js";
import { chooseSplitKeys } from "../region/size/split-keys.js";
import {
  open,
  REGION,
  bytes,
  execute,
  openAtLevel,
  put,
  restart,
  sendSnapshot,
  settled,
} from "../testing/test-engine.js";
import type { Subject } from "../testing/test-engine.js";

const NO_LIMIT = { bytes: Infinity, keys: Infinity };
const keyOf = (n: number): string => `k${String(n).padStart(5, "0")}`;

async function filled(count: number, valueBytes: number): Promise<Subject> {
  const subject = await openAtLevel(FEATURE_LEVEL);
  const value = Buffer.alloc(valueBytes);
  const entries = Array.from({ length: count }, (_, n) => ({ key: bytes(keyOf(n)), value }));
  await subject.env.time.finish(subject.region.execute({ kind: CommandKind.CMD_PUT_LIST, entries }));
  await subject.env.time.advance(2_000);
  return subject;
}

/** Lets time pass, and counts the walks that begin. */
async function walksIn({ kv, env }: Subject, ms: number, eachSecond?: () => Promise<unknown>): Promise<number> {
  const iterate = kv.iterate.bind(kv);
  let walks = 0;
  kv.iterate = (range) => {
    if (range.start.startsWith("k")) walks++;
    return iterate(range);
  };
  for (let passed = 0; passed < ms; passed += 1_000) {
    await eachSecond?.();
    await env.time.advance(1_000);
  }
  kv.iterate = iterate;
  return walks;
}

describe("measuring a region", () => {
  it("counts sequences too, and finds a middle among them", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    await put(subject, "a", "12345678");
    for (let i = 1; i < 10; i++) {
      await execute(subject, { kind: CommandKind.CMD_GET_SEQUENCE, key: bytes(String.fromCharCode(97 + i)), step: 1 });
    }
    const survey = await settled(subject.env, subject.engine.sizeChecker.splitCandidates(subject.internal));
    assert.equal(survey.length, 10);
    assert.match(chooseSplitKeys(survey, 1, NO_LIMIT).join(), /^[efg]$/);
  });

  it("divides by bytes or by keys, whichever is nearer to its limit, and leaves no part empty", async () => {
    const subject = await filled(2_000, 1);
    for (const key of ["x", "y", "z"]) await put(subject, key, "v".repeat(1 << 20));
    const survey = await subject.env.time.finish(subject.engine.sizeChecker.splitCandidates(subject.internal));
    assert.deepEqual(chooseSplitKeys(survey, 16, { bytes: 1 << 20, keys: 1e6 }), ["x", "y", "z"]);
    const byKeys = chooseSplitKeys(survey, 3, { bytes: 1e9, keys: 600 });
    assert.deepEqual(
      byKeys.map((key) => Math.round(Number(key.slice(1)) / 20) * 20),
      [500, 1_000, 1_500],
    );
  });

  it("notices that one short value has replaced a large one, also on a follower and over a restart", async () => {
    const subject = await filled(1, 4 << 20);
    assert.ok(subject.internal.size.bytes > 4 << 20);
    await put(subject, keyOf(0), "v");
    const again = await restart(subject);
    again.raft.setLeader(REGION, false);
    assert.equal(await walksIn(again, 5_000), 1);
    assert.ok(again.internal.size.bytes < 100);
  });

  it("scans nothing while idle, nor after a restart", async () => {
    const subject = await filled(100, 10);
    assert.equal(await walksIn(subject, 10_000), 0);
    const again = await restart(subject);
    assert.deepEqual([await walksIn(again, 10_000), again.internal.size.keys], [0, 100]);
  });

  it("does not rescan a small region whenever it is written, and has its exact size within a minute", async () => {
    const subject = await filled(8_000, 10);
    let count = 0;
    assert.equal(await walksIn(subject, 20_000, () => put(subject, `new${count++}`, "v")), 0);
    assert.equal(await walksIn(subject, 60_000), 1);
    assert.equal(subject.internal.size.keys, 8_020);
  });

  it("does not wait to rescan a small region that has grown by an eighth, or was emptied", async () => {
    const subject = await filled(16, 400_000);
    for (const key of ["a", "b", "c"]) await put(subject, key, "v".repeat(400_000));
    await subject.env.time.advance(1_000);
    assert.equal(subject.internal.size.keys, 19);
    await execute(subject, { kind: CommandKind.CMD_DELETE_RANGE });
    await subject.env.time.advance(1_000);
    assert.deepEqual([subject.internal.size.bytes, subject.internal.size.keys], [0, 0]);
  });

  it("measures what a snapshot brings, whatever its sender believed", async () => {
    const [source, subject] = [await openAtLevel(FEATURE_LEVEL), await filled(5, 10)];
    for (const key of ["a", "b", "c"]) await put(source, key, "v");
    const land = await sendSnapshot(source.internal, subject);
    await settled(subject.env, land(subject.internal));
    await subject.env.time.advance(1_000);
    assert.equal(subject.internal.size.keys, 3);
  });
});

describe("the size of a large region @slow", () => {
  const [ROWS, ROW_BYTES] = [2_000, 20_000];

  async function write({ env, region }: Subject, valueBytes = ROW_BYTES): Promise<void> {
    const value = Buffer.alloc(valueBytes);
    for (let from = 0; from < ROWS; from += 100) {
      const entries = Array.from({ length: 100 }, (_, n) => ({ key: bytes(keyOf(from + n)), value }));
      await settled(env, region.execute({ kind: CommandKind.CMD_PUT_LIST, entries }));
    }
  }

  function assertSize({ size }: Subject["internal"], rows: number, rowBytes = ROW_BYTES): void {
    for (const ratio of [size.keys / rows, size.bytes / (rows * rowBytes)])
      assert.ok(ratio > 0.8 && ratio < 1.2 && !size.isGuess, `${size.keys} keys, ${size.bytes} bytes`);
  }

  it("follows writes, overwrites, a split, a restart and a snapshot without a scan", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { env, engine, internal } = subject;
    const change = async () => {
      await write(subject, ROW_BYTES / 2);
      assertSize(internal, ROWS, ROW_BYTES / 2);
      await write(subject);
      assertSize(internal, ROWS);
      const [middle] = chooseSplitKeys(await engine.sizeChecker.splitCandidates(internal), 1, NO_LIMIT);
      assert.ok(middle! > keyOf(800) && middle! < keyOf(1_200), middle);
      await settled(env, subject.region.split(bytes(middle!), 20, [21]));
      for (const part of engine.internals()) assertSize(part, ROWS / 2);
    };
    assert.equal(await walksIn(subject, 1_000, change), 0);
    const again = await restart(subject);
    assert.equal(await walksIn(again, 5_000), 0);
    for (const part of again.engine.internals()) assertSize(part, ROWS / 2);

    const receiver = await filled(10, 200_000);
    const land = await sendSnapshot(again.internal, receiver);
    await settled(receiver.env, land(receiver.internal));
    assert.equal(receiver.internal.size.bytes, again.internal.size.bytes);
    assert.equal(await walksIn(receiver, 5_000), 0);
  });

  it("falls as soon as a range is deleted", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    await write(subject);
    await execute(subject, { kind: CommandKind.CMD_DELETE_RANGE, key: bytes(keyOf(ROWS / 2)) });
    assertSize(subject.internal, ROWS / 2);
    assertSize((await restart(subject)).internal, ROWS / 2);
  });

  it("takes one scan after an earlier release has changed the rows", async () => {
    const old = await openAtLevel(FEATURE_LEVEL);
    await write(old);
    await settled(old.env, old.engine.close());
    old.kv.plant(applyStateKey(REGION), encodeApplyState({ ...old.internal.applyState(), sizeState: undefined }));
    for (let n = 0; n < ROWS; n++) {
      if (n % 2 === 0) old.kv.plant(`dnew${n}`, Buffer.alloc(ROW_BYTES));
      old.kv.lose(`d${keyOf(n)}`);
    }
    const subject = await open(old);
    assert.equal(await walksIn(subject, 10_000), 1);
    assertSize(subject.internal, ROWS / 2);
    assert.equal(await walksIn(await restart(subject), 10_000), 0);
  });
});
