import assert from "node:assert/strict";
import { DURATION_BOUNDS_MS, deferred } from "@rhea/common";
import { CommandKind, FEATURE_LEVEL, LOCK_LIMITS, ReadKind, type ReadInit } from "@rhea/proto";
import { bytes, execute, openAtLevel } from "../testing/test-engine.js";
import { serveUsers } from "../testing/test-users.js";

const GET = { kind: ReadKind.READ_GET, key: bytes("x") };
const many = (count: number): ReadInit[] => Array.from({ length: count }, () => GET);

async function openStore() {
  const subject = await openAtLevel(FEATURE_LEVEL);
  /** The buckets that are not empty, by their bound. */
  const timesOf = (kind: ReadKind) =>
    [...(subject.engine.counters.readTimes.get(kind)?.counts ?? [])].flatMap((count, at) =>
      count === 0 ? [] : [`${count} within ${DURATION_BOUNDS_MS[at] ?? Infinity} ms`],
    );
  return { ...subject, subject, timesOf, ask: serveUsers(subject, () => "ok").ask };
}

describe("the times of operations", () => {
  it("run from a message's arrival to the answer, each operation once and under its kind", async () => {
    const { env, engine, internal, ask, timesOf } = await openStore();
    const gate = deferred();
    const work = internal.runExclusive(() => gate.promise);
    await ask([...many(3), { ...GET, kind: ReadKind.READ_TTL }]);
    await env.time.advance(30);
    await ask(many(2));
    await env.time.advance(10);
    assert.deepEqual(timesOf(ReadKind.READ_GET), []);
    gate.resolve();
    await work;
    await env.time.settle();
    assert.deepEqual(timesOf(ReadKind.READ_GET), ["2 within 10 ms", "3 within 50 ms"]);
    assert.deepEqual(timesOf(ReadKind.READ_TTL), ["1 within 50 ms"]);
    assert.equal(engine.counters.readTimes.get(ReadKind.READ_GET)?.sumMs, 3 * 40 + 2 * 10);
  });

  it("include those that end with an error, and those whose client has left", async () => {
    const { env, internal, ask, timesOf } = await openStore();
    const { heard } = await ask([{ ...GET, key: bytes("x".repeat(5_000)) }]);
    assert.deepEqual([heard, timesOf(ReadKind.READ_GET)], [["0 KEY_TOO_LARGE"], ["1 within 0.25 ms"]]);
    const round = deferred();
    const node = internal.requireNode();
    node.readIndex = () => round.promise.then(() => Promise.reject(new Error("no quorum")));
    (await ask([{ ...GET, kind: ReadKind.READ_TTL }])).stream.onClose();
    await env.time.advance(2_000);
    round.resolve();
    await env.time.settle();
    assert.deepEqual(timesOf(ReadKind.READ_TTL), ["1 within 2500 ms"]);
  });

  it("leave out the wait for a lock", async () => {
    const { env, subject, ask, timesOf } = await openStore();
    const acquirer = Buffer.alloc(LOCK_LIMITS.acquirerBytes, 1);
    await execute(subject, {
      kind: CommandKind.CMD_LOCK,
      key: bytes("x"),
      lock: { acquirer, claim: 1, leaseMs: 60_000 },
    });
    const { heard } = await ask([{ ...GET, kind: ReadKind.READ_LOCK, lockWait: { waitMs: 1_000 } }]);
    assert.deepEqual(heard, []);
    await env.time.advance(2_000);
    assert.deepEqual([heard, timesOf(ReadKind.READ_LOCK)], [["0 ok"], ["1 within 0.25 ms"]]);
  });

  it("are booked once for all operations of a message", async () => {
    const { engine, ask } = await openStore();
    const booked: (number | undefined)[] = [];
    const times = engine.counters.readTimes.get(ReadKind.READ_GET) ?? assert.fail();
    times.add = (_ms, count) => void booked.push(count);
    await ask(many(200));
    assert.deepEqual(booked, [200]);
  });
});
