import assert from "node:assert/strict";
import { CommandKind, FEATURE_LEVEL } from "@rhea/proto";
import { chooseSplitKeys } from "../region/measure.js";
import { REGION, bytes, execute, openAtLevel, put, restart, sendSnapshot, settled } from "../testing/test-engine.js";
import type { Subject } from "../testing/test-engine.js";

const NO_LIMIT = { bytes: Infinity, keys: Infinity };
const keyOf = (n: number): string => `k${String(n).padStart(5, "0")}`;

async function filled(count: number, valueBytes: number, level = FEATURE_LEVEL): Promise<Subject> {
  const subject = await openAtLevel(level);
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
    const survey = await settled(subject.env, subject.engine.sizeChecker.measure(subject.internal));
    assert.equal(survey.keys, 10);
    assert.match(chooseSplitKeys(survey, 1, NO_LIMIT).join(), /^[efg]$/);
  });

  it("divides by bytes or by keys, whichever is nearer to its limit, and leaves no part empty", async () => {
    const subject = await filled(2_000, 1);
    for (const key of ["x", "y", "z"]) await put(subject, key, "v".repeat(1 << 20));
    const survey = await subject.env.time.finish(subject.engine.sizeChecker.measure(subject.internal));
    assert.deepEqual(chooseSplitKeys(survey, 16, { bytes: 1 << 20, keys: 1e6 }), ["x", "y", "z"]);
    const byKeys = chooseSplitKeys(survey, 3, { bytes: 1e9, keys: 600 });
    assert.deepEqual(
      byKeys.map((key) => Math.round(Number(key.slice(1)) / 20) * 20),
      [500, 1_000, 1_500],
    );
  });

  it("with many keys needs no scan for overwrites, and no second one for a split @slow", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const { env, engine, internal } = subject;
    const write = async (count: number) => {
      for (let from = 0; from < count; from += 1_000) {
        const entries = Array.from({ length: 1_000 }, (_, n) => ({ key: bytes(keyOf(from + n)), value: bytes("v") }));
        await env.time.finish(subject.region.execute({ kind: CommandKind.CMD_PUT_LIST, entries }));
      }
    };
    await write(50_000);
    engine.sizeChecker.limit = { bytes: Infinity, keys: 40_000 };
    const isReusedAfter = async (change: () => unknown) => {
      const scan = await env.time.finish(engine.sizeChecker.measure(internal));
      await change();
      return scan === (await env.time.finish(engine.sizeChecker.measureForSplit(internal)));
    };
    assert.equal(await isReusedAfter(() => write(8_000)), true);
    assert.equal(await walksIn(subject, 30_000), 0);
    assert.equal(await isReusedAfter(() => write(13_000)), false);
    assert.equal(await isReusedAfter(() => internal.load.divide(2)), false);
  }).timeout(60_000);

  it("notices that one short value has replaced a large one, also on a follower and over a restart", async () => {
    const subject = await filled(1, 4 << 20);
    assert.ok(subject.internal.load.approximateSize > 4 << 20);
    await put(subject, keyOf(0), "v");
    const again = await restart(subject);
    again.raft.setLeader(REGION, false);
    assert.equal(await walksIn(again, 5_000), 1);
    assert.ok(again.internal.load.approximateSize < 100);
  });

  it("scans nothing while idle, nor after a restart, but once where the disk does not say how sure the size is", async () => {
    for (const [level, walks] of [
      [FEATURE_LEVEL, 0],
      [5, 1],
    ] as const) {
      const subject = await filled(100, 10, level);
      assert.equal(await walksIn(subject, 10_000), 0);
      const again = await restart(subject);
      assert.deepEqual([await walksIn(again, 10_000), again.internal.load.approximateKeys], [walks, 100]);
    }
  });

  it("pauses for a hundred times the cost of a scan under overwrites, but finds an emptied region at once @slow", async () => {
    const subject = await filled(16, 400_000);
    for (let i = 0; i < 10; i++) await put(subject, `large${i}`, "v".repeat(6_000_000));
    // 64 MiB cost 190 ms.
    assert.equal(await walksIn(subject, 30_000, () => put(subject, keyOf(0), "v")), 2);
    await execute(subject, { kind: CommandKind.CMD_DELETE_RANGE });
    await subject.env.time.advance(1_000);
    assert.deepEqual([subject.internal.load.approximateSize, subject.internal.load.approximateKeys], [0, 0]);
  });

  it("measures what a snapshot brings, whatever its sender believed", async () => {
    const [source, subject] = [await openAtLevel(FEATURE_LEVEL), await filled(5, 10)];
    for (const key of ["a", "b", "c"]) await put(source, key, "v");
    const land = await sendSnapshot(source.internal, subject);
    await settled(subject.env, land(subject.internal));
    await subject.env.time.advance(1_000);
    assert.equal(subject.internal.load.approximateKeys, 3);
  });
});
