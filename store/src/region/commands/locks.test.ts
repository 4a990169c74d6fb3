import assert from "node:assert/strict";
import { FEATURE_LEVEL, CommandKind, ReadKind, type LockCommandInit } from "@rhea/proto";
import { bytes, execute, get, openAtLevel, put, refused, restart, settled } from "../../testing/test-engine.js";
import type { Subject } from "../../testing/test-engine.js";

const key = bytes("x");

/** Sends a command of acquirer `who`, with a lease of 1 s. */
const sender =
  (kind: CommandKind) =>
  (subject: Subject, who: string, claim = 1, more: LockCommandInit = {}) =>
    execute(subject, {
      kind,
      key,
      lock: { acquirer: Buffer.alloc(16, who), claim, leaseMs: 1_000, context: bytes(who), ...more },
    });
const take = sender(CommandKind.CMD_LOCK);
const renew = sender(CommandKind.CMD_KEEP_LEASE);
const release = sender(CommandKind.CMD_UNLOCK);

describe("a lock at a store", () => {
  let subject: Subject;
  beforeEach(async () => {
    subject = await openAtLevel(FEATURE_LEVEL);
  });

  it("has one holder until the very end of its lease, whom losers see", async () => {
    const { applied, revision } = await take(subject, "a");
    assert.ok(applied);
    await subject.env.time.advance(999);
    const refusal = await take(subject, "b");
    assert.equal(refusal.applied, false);
    const { fencingToken, context, remainingMs } = refusal.lockOwner!;
    assert.deepEqual([fencingToken, String(context), remainingMs], [revision, "a", 1]);
    await subject.env.time.advance(1);
    assert.equal((await settled(subject.env, subject.region.read({ kind: ReadKind.READ_LOCK, key }))).exists, false);
    const next = await take(subject, "b");
    assert.ok(next.applied && next.revision > revision);
  });

  it("is renewed with the same token and context, never shortened, and not after its end", async () => {
    const { revision } = await take(subject, "a");
    await subject.env.time.advance(600);
    assert.ok((await renew(subject, "a", 1, { context: bytes("other") })).applied);
    assert.ok((await renew(subject, "a", 1, { leaseMs: 100 })).applied);
    const { fencingToken, context, remainingMs } = (await take(subject, "b")).lockOwner!;
    assert.deepEqual([fencingToken, String(context), remainingMs], [revision, "a", 1_000]);
    await subject.env.time.advance(1_000);
    assert.equal((await renew(subject, "a")).applied, false);
  });

  it("is neither renewed nor released by another client", async () => {
    await take(subject, "a");
    assert.deepEqual([(await renew(subject, "b")).applied, (await release(subject, "b")).applied], [false, false]);
    assert.ok((await release(subject, "a")).applied);
    assert.ok((await take(subject, "b")).applied);
  });

  it("goes to its acquirer's later claim with a new token, and no late command of an earlier one touches it", async () => {
    const first = await take(subject, "a", 1);
    const second = await take(subject, "a", 2);
    assert.ok(second.applied && second.revision > first.revision);
    for (const late of [take, renew, release]) assert.equal((await late(subject, "a", 1)).applied, false);
    assert.equal((await take(subject, "a", 2)).applied, false);
    assert.ok((await release(subject, "a", 3)).applied, "who gives up does not know which claim was granted");
  });

  it("is apart from the value of its key, and counts in the region's size", async () => {
    await take(subject, "a");
    assert.equal(await get(subject, "x"), undefined);
    await put(subject, "x", "1");
    await execute(subject, { kind: CommandKind.CMD_DELETE_RANGE });
    assert.equal((await take(subject, "b")).applied, false);
    assert.equal((await settled(subject.env, subject.engine.sizeChecker.splitCandidates(subject.internal))).length, 1);
  });

  it("outlasts a restart and a split, and its tokens go on rising", async () => {
    const { revision } = await take(subject, "a");
    subject = await restart(subject);
    await settled(subject.env, subject.region.split(bytes("m"), 20, [21]));
    subject.raft.setLeader(20, true);
    const child = { ...subject, region: subject.engine.region(20)! };
    assert.equal((await take(child, "b")).lockOwner?.fencingToken, revision);
    await subject.env.time.advance(1_000);
    const next = await take(child, "b");
    assert.ok(next.applied && next.revision > revision);
  });

  it("is refused before the log if it is malformed", async () => {
    const before = subject.region.appliedIndex;
    const flaws = [
      { acquirer: key },
      { claim: 0 },
      { leaseMs: 99 },
      { leaseMs: 86_400_001 },
      { context: Buffer.alloc(1_025) },
    ];
    for (const flaw of flaws) await refused(take(subject, "a", 1, flaw), "INVALID_ARGUMENT");
    await refused(execute(subject, { kind: CommandKind.CMD_UNLOCK, key }), "INVALID_ARGUMENT");
    assert.equal(subject.region.appliedIndex, before);
  });
});
