import assert from "node:assert/strict";
import { CommandKind, FEATURE_LEVEL, ReadKind } from "@rhea/proto";
import { createFakeKv, type FakeKv } from "../testing/fake-kv.js";
import { bytes, execute, get, openAtLevel, put, refused, settled } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";

const KEYS = Array.from({ length: 100 }, (_, i) => bytes(`k${100 + i}`));

/** A store that has {@link KEYS}, each of which takes its engine 3 ms to read. */
async function openSlow() {
  const [plain, fast] = [createVirtualEnv(), createFakeKv()];
  const seen = { spentMs: 0, turnMs: 0, longestMs: 0, snapshots: 0, onRead: (_key: string): unknown => undefined };
  const slowly = (source: Pick<FakeKv, "get">) => (key: string) => {
    seen.onRead(key);
    seen.spentMs += 3;
    seen.longestMs = Math.max(seen.longestMs, (seen.turnMs += 3));
    return source.get(key);
  };
  const kv: FakeKv = {
    ...fast,
    get: slowly(fast),
    snapshot: () => {
      const snapshot = fast.snapshot();
      seen.snapshots++;
      const close = async (): Promise<void> => {
        seen.snapshots--;
      };
      return { ...snapshot, get: slowly(snapshot), close };
    },
  };
  const nextTurn = (run: () => void): void =>
    plain.scheduler.nextTurn(() => {
      seen.turnMs = 0;
      run();
    });
  const clock = { ...plain.clock, monotonicMs: () => plain.clock.monotonicMs() + seen.spentMs };
  const env = { ...plain, clock, scheduler: { ...plain.scheduler, nextTurn } };
  const subject = await openAtLevel(FEATURE_LEVEL, { kv, env });
  await execute(subject, {
    kind: CommandKind.CMD_PUT_LIST,
    entries: KEYS.map((key) => ({ key, value: bytes("old") })),
  });
  await subject.env.time.settle();
  seen.longestMs = 0;
  return { subject, seen };
}

describe("small values that are slow to read, as those beside a large one are", () => {
  it("keep no turn long in a multi-get, which still sees one moment", async () => {
    const { subject, seen } = await openSlow();
    subject.kv.hold();
    await put(subject, "k198", "in memory");
    await execute(subject, { kind: CommandKind.CMD_DELETE, key: bytes("k197") });
    const reading = subject.region.read({ kind: ReadKind.READ_MULTI_GET, keys: KEYS, stale: true });
    subject.kv.release();
    await put(subject, "k199", "later");
    const { entries } = await settled(subject.env, reading);
    assert.deepEqual(
      entries.map(({ value }) => Buffer.from(value).toString()),
      [...new Array<string>(97).fill("old"), "in memory", "old"],
    );
    assert.deepEqual([seen.longestMs, seen.snapshots], [6, 0]);
  });

  it("keep no turn long when one command compares them all", async () => {
    const { subject, seen } = await openSlow();
    const entries = KEYS.map((key) => ({ key, expect: bytes("old"), value: bytes("new") }));
    const { applied } = await execute(subject, { kind: CommandKind.CMD_COMPARE_AND_PUT_ALL, entries });
    assert.deepEqual([applied, seen.longestMs, await get(subject, "k199")], [true, 6, "new"]);
  });

  it("leave a command unapplied, and its caller in doubt, when the peer goes while they are read", async () => {
    const { subject, seen } = await openSlow();
    const { region, internal: peer, env } = subject;
    const entries = KEYS.map((key) => ({ key, expect: bytes("old"), value: bytes("new") }));
    const refusal = refused(region.execute({ kind: CommandKind.CMD_COMPARE_AND_PUT_ALL, entries }), "REGION_NOT_FOUND");
    const { revision } = peer;
    seen.onRead = (key) => key.endsWith("k150") && (peer.state = "destroyed");
    assert.deepEqual([(await settled(env, refusal)).details.maybeApplied, peer.revision], [true, revision]);
  });

  it("keep no turn long when many commands of one entry do, and later entries wait", async () => {
    const { subject, seen } = await openSlow();
    const calls = KEYS.map((key) => subject.region.execute({ kind: CommandKind.CMD_GET_AND_PUT, key, value: key }));
    const deleted = subject.region.execute({ kind: CommandKind.CMD_DELETE_RANGE, key: bytes("k") });
    const results = await settled(subject.env, Promise.all(calls));
    await settled(subject.env, deleted);
    assert.ok(results.every(({ value }) => String(value) === "old"));
    assert.ok(seen.longestMs <= 9, `a turn took ${seen.longestMs} ms`);
    assert.equal(await get(subject, "k199"), undefined);
  });
});
