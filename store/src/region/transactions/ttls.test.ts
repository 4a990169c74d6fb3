import assert from "node:assert/strict";
import { FEATURE_LEVEL, CommandKind, ReadKind, TxnOp, TxnStepKind, type KeyValueInit } from "@rhea/proto";
import { bytes, execute, openAtLevel, refused, settled } from "../../testing/test-engine.js";

const kind = CommandKind.CMD_TRANSACTION;
const key = bytes("a");
const CHECK = { key, ops: TxnOp.TXN_CHECK_TTL, ttlMs: 400 };
const KEEP = { key, ops: TxnOp.TXN_PUT | TxnOp.TXN_KEEP_TTL, value: bytes("new") };

/** Prepares operations on a key that has 400 ms left. */
async function prepared(...entries: KeyValueInit[]) {
  const subject = await openAtLevel(FEATURE_LEVEL);
  await execute(subject, { kind: CommandKind.CMD_PUT, key, value: bytes("old"), ttlMs: 400 });
  const txn = { kind: TxnStepKind.TXN_PREPARE, id: "t", primaryKey: bytes("z"), sharesReads: true };
  const { applied, revision } = await execute(subject, { kind, entries, txn });
  assert.ok(applied);
  const resolve = () =>
    execute(subject, {
      kind,
      entries: [{ key }],
      txn: { kind: TxnStepKind.TXN_RESOLVE, id: "t", tokens: [revision], urgent: true },
    });
  const ttl = async () => (await settled(subject.env, subject.region.read({ kind: ReadKind.READ_TTL, key }))).ttlMs;
  return { ...subject, resolve, ttl };
}

describe("TTLs between a prepare and its resolve", () => {
  for (const [what, entries, waits, ttlMs] of [
    ["waits for a check of the TTL", [CHECK], true, 9_000],
    ["extends a put that keeps the TTL", [KEEP], true, 9_000],
    ["fails after a delete", [CHECK, { key, ops: TxnOp.TXN_DELETE }], true, 0],
    ["passes a get", [{ key, ops: TxnOp.TXN_GET }], false, 9_000],
  ] as const)
    it(`a renewal ${what}`, async () => {
      const { env, region, resolve, ttl } = await prepared(...entries);
      const results: boolean[] = [];
      void region
        .execute({ kind: CommandKind.CMD_RENEW, key, ttlMs: 9_000 })
        .then(({ applied }) => results.push(applied));
      await env.time.settle();
      assert.equal(results.length === 0, waits);
      await resolve();
      assert.deepEqual([await ttl(), results], [ttlMs, [ttlMs > 0]]);
    });

  for (const [what, delayMs, splits, ttlMs] of [
    ["does not move", 300, false, 100],
    ["follows the resolve if it was due meanwhile", 600, false, 1],
    ["is not early if the region has changed", 300, true, 400],
  ] as const)
    it(`a kept expiry ${what}`, async () => {
      const { env, region, resolve, ttl } = await prepared(KEEP);
      await env.time.advance(delayMs);
      if (splits) await settled(env, region.split(bytes("m"), 20, [21]));
      await resolve();
      assert.equal(await ttl(), ttlMs);
    });
});

describe("operations on TTLs", () => {
  it("refuse what contradicts them", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    for (const entry of [
      { ...CHECK, ttlMs: 0 },
      { ...CHECK, value: key },
      { ...CHECK, ops: TxnOp.TXN_CHECK_TTL | TxnOp.TXN_PUT },
      { ...KEEP, ttlMs: 1 },
      { key, ops: TxnOp.TXN_KEEP_TTL | TxnOp.TXN_DELETE },
    ])
      await refused(execute(subject, { kind, entries: [entry] }), "INVALID_ARGUMENT");
  });

  it("count each row once against the bytes that a transaction may read @slow", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const keys = ["a", "b", "c", "d", "e", "f"].map(bytes);
    for (const each of keys)
      await subject.env.time.finish(
        subject.region.execute({ kind: CommandKind.CMD_PUT, key: each, value: Buffer.alloc(6 << 20), ttlMs: 400 }),
      );
    const entries = keys.flatMap((each) => [CHECK, KEEP].map((entry) => ({ ...entry, key: each })));
    await refused(execute(subject, { kind, entries }), "BATCH_TOO_LARGE");
    assert.ok((await execute(subject, { kind, entries: entries.slice(2) })).applied);
  });
});
