import assert from "node:assert/strict";
import { toLatin1 } from "@rhea/common";
import { CommandKind, FEATURE_LEVEL, ReadKind, type ChangesQueryInit, type ReadInit } from "@rhea/proto";
import { REGION, bytes, execute, openAtLevel, put, settled } from "../../testing/test-engine.js";
import { serveUsers } from "../../testing/test-users.js";

/** From the start of a new region. */
const watch = (start: string, end: string, query: ChangesQueryInit = {}): ReadInit => ({
  kind: ReadKind.READ_CHANGES,
  key: bytes(start),
  endKey: bytes(end),
  changes: { from: { step: 1 }, waitMs: 60_000, ...query },
});

async function openStore() {
  const subject = await openAtLevel(FEATURE_LEVEL);
  const users = serveUsers(subject, ({ read }) => {
    const keys = (read?.changes?.changes ?? []).map(({ key }) => toLatin1(key ?? bytes("")));
    return `[${keys.join()}] ${read?.changes?.next?.step ?? 0}`;
  });
  return { ...subject, ...users, subject };
}

describe("reads that wait for a change", () => {
  it("are answered by one in their range, and else after ten seconds with how far the region has come", async () => {
    const { ask, subject, env } = await openStore();
    const { heard, user } = await ask([watch("x1", "x2"), watch("x", "y"), watch("x2", "x3")]);
    assert.deepEqual([heard, user.open.usedBytes], [[], 0]);
    await put(subject, "a", "1");
    await put(subject, "x1", "1");
    assert.deepEqual(heard.splice(0).sort(), ["0 [x1] 5", "1 [x1] 5"]);
    await env.time.advance(10_000);
    assert.deepEqual([heard, user.open.usedBytes, user.parked.usedBytes], [["2 [] 5"], 0, 0]);
  });

  it("see a range deletion when it is whole", async () => {
    const { ask, subject, kv, env } = await openStore();
    for (const key of ["x1", "x2"]) await put(subject, key, "1");
    const { heard } = await ask([watch("x", "y", { from: null }), watch("x", "y", { from: { step: 5 } })]);
    kv.hold();
    const deletion = subject.region.execute({
      kind: CommandKind.CMD_DELETE_RANGE,
      key: bytes("x"),
      endKey: bytes("y"),
    });
    await env.time.advance(20_000);
    assert.deepEqual(heard.splice(0), ["0 [] 5"]);
    kv.release();
    await settled(env, deletion);
    assert.deepEqual(heard, ["1 [x1,x2] 7"]);
  });

  it("ask again after a split, and when their leader is deposed", async () => {
    const { ask, env, region, raft } = await openStore();
    const first = await ask([watch("x", "y")]);
    await settled(env, region.split(bytes("z"), 20, [21]));
    assert.deepEqual(first.heard, ["0 [] 1"]);
    const second = await ask([watch("x", "y")]);
    raft.setLeader(REGION, false);
    const third = await ask([watch("x", "y")]);
    assert.deepEqual([second.heard, third.heard], [["0 [] 1"], ["0 NOT_LEADER"]]);
  });

  it("need a grant for their whole range, also at the moment of the change", async () => {
    const { ask, grants, subject } = await openStore();
    const { heard, user } = await ask([watch("x", "z"), watch("x", ""), watch("x", "y")]);
    assert.deepEqual(heard.splice(0), ["0 PERMISSION_DENIED", "1 PERMISSION_DENIED"]);
    grants.length = 0;
    await put(subject, "x", "secret");
    assert.deepEqual([heard, user.open.usedBytes], [["2 PERMISSION_DENIED"], 0]);
  });

  it("are bounded, cost one entry of the log however many they are, and leave with their stream @slow", async () => {
    const { ask, region, internal, subject } = await openStore();
    await execute(subject, { kind: CommandKind.CMD_NOOP });
    const index = region.appliedIndex;
    const { heard, stream } = await ask(Array.from({ length: 17_000 }, () => watch("x", "y")));
    await subject.env.time.advance(2_000);
    assert.ok(internal.watchWaits.count > 16_000);
    assert.equal(heard.filter((one) => one.endsWith("SERVER_BUSY")).length, 17_000 - internal.watchWaits.count);
    assert.equal(region.appliedIndex, index + 1);
    stream.onClose();
    assert.deepEqual([internal.watchWaits.count, subject.engine.admission.memory.usedBytes], [0, 0]);
  });

  it("are refused where they make no sense", async () => {
    const { ask } = await openStore();
    const { heard } = await ask([
      { ...watch("x", "y"), changes: null },
      { ...watch("x", "y"), stale: true },
      watch("x2", "x1"),
      watch("x", "y", { from: { step: 2 } }),
      watch("x", "y", { from: { step: 1, key: Buffer.alloc(5_000) } }),
    ]);
    assert.deepEqual(
      heard.sort(),
      [0, 1, 2, 3, 4].map((id) => `${id} INVALID_ARGUMENT`),
    );
  });
});
