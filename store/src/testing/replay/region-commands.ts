/** The native commands of a new fixture: every kind, with its usual refusals. */
import { CommandResult, FINGERPRINT_BYTES } from "@rhea/proto";
import { encodeRowBlock } from "@rhea/common";
import {
  CommandKind as Kind,
  Fence,
  FenceMode,
  KeepChanges,
  MergeAttempt,
  Mirror,
  Raise,
  RangeDigest,
  Sweep,
  toBytes,
  type FenceInit,
} from "@rhea/proto";
import { TxnFailure, TxnOp, TxnStepKind } from "@rhea/proto";
import type { CommandInit, KeyValueInit, TxnStepInit } from "@rhea/proto";
import { attemptToProto } from "../../format/merge-record.js";
import { encodeSequence } from "../../region/commands/decision.js";
import { FIRST_TERM } from "../../region/split.js";
import { KEY_LIFETIME_MS } from "../../sessions/idempotency-keys.js";
import { REGION, bytes } from "../test-engine.js";
import { recordHistoryCommands } from "./history-commands.js";
import type { Recorder } from "./recorder.js";

const CHILD = 20;
const ttlMs = 60_000;
const key = bytes("a");
const row = (name: string, value: string) => ({ key: bytes(name), value: bytes(value) });
const put = (name: string, value: string): KeyValueInit => ({ ...row(name, value), ops: TxnOp.TXN_PUT, ttlMs });
const atomic = (...entries: KeyValueInit[]): CommandInit => ({ kind: Kind.CMD_TRANSACTION, entries });
const revisionOf = (log: Recorder): number => log.replica.region(REGION).revision;

async function values(log: Recorder): Promise<void> {
  await log.log("keep changes", { kind: Kind.CMD_KEEP_CHANGES, value: toBytes(KeepChanges, { forMs: ttlMs }) });
  await log.call("put", { kind: Kind.CMD_PUT, ...row("a", "1") });
  await log.call("getAndPut", { kind: Kind.CMD_GET_AND_PUT, ...row("a", "2") });
  await log.call("a duplicate", { kind: Kind.CMD_GET_AND_PUT, ...row("a", "2"), seq: 2 });
  for (const how of ["applied", "refused"]) {
    await log.call(`putIfAbsent, ${how}`, { kind: Kind.CMD_PUT_IF_ABSENT, ...row("b", "1"), ttlMs });
    await log.call(`compareAndPut, ${how}`, { kind: Kind.CMD_COMPARE_AND_PUT, ...row("a", "3"), expect: bytes("2") });
    await log.call(`compareAndPutAll, ${how}`, {
      kind: Kind.CMD_COMPARE_AND_PUT_ALL,
      entries: [row("c", "1"), row("d", "1")],
    });
    const entries = [{ key: bytes("d"), expect: bytes("1"), remove: true }];
    await log.call(`compareAndWriteAll, ${how}`, { kind: Kind.CMD_COMPARE_AND_WRITE_ALL, entries });
  }
  await log.call("append", { kind: Kind.CMD_MERGE, ...row("b", "2") });
  await log.call("putAll", {
    kind: Kind.CMD_PUT_LIST,
    entries: ["e", "f", "g", "x"].map((name) => row(name, "1")),
    ttlMs,
  });
  const pack = { kind: Kind.CMD_PUT_EACH, clientId: Buffer.alloc(16, 8), lowestOutstanding: 1, issuedAt: log.nowMs };
  await log.log("a pack of puts", { ...pack, seq: 1, entries: [row("p", "1"), row("q", "1"), row("p", "2")] });
  await log.log("a pack with a duplicate", { ...pack, seq: 3, entries: [row("p", "2"), row("q", "2")] });
  const listed = [row("p", "3"), row("q", "3")];
  await log.log("a pack with listed seqs", { ...pack, seq: 9, seqs: [9, 6], entries: listed });
  await log.log("a pack with a listed duplicate", { ...pack, seq: 7, seqs: [7, 9], entries: listed });
  const renew = { kind: Kind.CMD_RENEW, key: bytes("e"), ttlMs };
  await log.call("renew", renew);
  await log.call("renew for less", { ...renew, ttlMs: 1 });
  await log.call("renew another version", { ...renew, ifRevision: 1 });
  await log.call("renew a permanent key", { ...renew, key });
  await log.call("delete", { kind: Kind.CMD_DELETE, key: bytes("e") });
  await log.call("renew an absent key", renew);
  await log.call("deleteAll", { kind: Kind.CMD_DELETE_LIST, entries: [{ key: bytes("c") }] });
  await log.call("deleteRange", { kind: Kind.CMD_DELETE_RANGE, key: bytes("f"), endKey: bytes("h") });
  const execute = { kind: Kind.CMD_EXECUTE, procedure: { name: "swap", version: 1 }, entries: [{ key }] };
  await log.call("execute", { ...execute, value: bytes("4") });
  await log.call("execute, failing", execute);
  await log.call("invoke", { kind: Kind.CMD_INVOKE, handler: "refresh", ...row("a", "5") });
}

async function counters(log: Recorder): Promise<void> {
  await log.call("getSequence", { kind: Kind.CMD_GET_SEQUENCE, key, step: 5 });
  await log.call("getSequence beyond its end", { kind: Kind.CMD_GET_SEQUENCE, key, step: Number.MAX_SAFE_INTEGER });
  await log.call("resetSequence", { kind: Kind.CMD_RESET_SEQUENCE, key });
  await log.call("raiseSequences", { kind: Kind.CMD_RAISE_SEQUENCES, entries: [{ key, value: encodeSequence(50) }] });
  await log.call("raise", {
    kind: Kind.CMD_RAISE,
    value: toBytes(Raise, { revision: 1_000, sequenceFloor: 7, sequenceMargin: 100, repeatsBefore: 1_000 }),
  });
  await log.call("getSequence from the floor", { kind: Kind.CMD_GET_SEQUENCE, key: bytes("b"), step: 1 });
  await log.call("resetSequence below the floor", { kind: Kind.CMD_RESET_SEQUENCE, key });
}

async function locks(log: Recorder): Promise<void> {
  const by = (id: number) => ({
    key,
    lock: { acquirer: Buffer.alloc(16, id), claim: 1, leaseMs: ttlMs, context: bytes("me") },
  });
  for (const id of [1, 2]) await log.call(`lock by ${id}`, { kind: Kind.CMD_LOCK, ...by(id) });
  await log.call("check a lock", atomic({ key, ops: TxnOp.TXN_CHECK_LOCK, revision: revisionOf(log) }));
  for (const id of [2, 1]) {
    await log.call(`keep the lease by ${id}`, { kind: Kind.CMD_KEEP_LEASE, ...by(id) });
    await log.call(`unlock by ${id}`, { kind: Kind.CMD_UNLOCK, ...by(id) });
  }
  await log.call("lock again", { kind: Kind.CMD_LOCK, ...by(2) });
  await log.call("break another grant", { kind: Kind.CMD_BREAK_LOCK, key, ifRevision: 1 });
  await log.call("break a lock", { kind: Kind.CMD_BREAK_LOCK, key });
}

async function transactions(log: Recorder): Promise<void> {
  const writes = [put("a", "5"), { key: bytes("b"), ops: TxnOp.TXN_DELETE }];
  const update = atomic({ key, ops: TxnOp.TXN_CHECK | TxnOp.TXN_GET, expect: bytes("4") }, ...writes);
  for (const how of ["applied", "refused"]) await log.call(`atomic, ${how}`, { ...update, withRevisions: true });
  const digest = new RangeDigest();
  digest.add("a", revisionOf(log));
  const version = { key, ops: TxnOp.TXN_CHECK_REVISION, revision: revisionOf(log) };
  const range = { ...row("a", "b"), ops: TxnOp.TXN_CHECK_RANGE, revision: 1, expect: digest.summary().digest };
  await log.call("check a version and a range", atomic(version, range));

  const attempt = { id: "t", primaryKey: bytes("z"), term: FIRST_TERM };
  const step = (txn: TxnStepInit, ...entries: KeyValueInit[]) => ({
    ...atomic(...entries),
    txn: { ...attempt, ...txn },
  });
  const prepare = { kind: TxnStepKind.TXN_PREPARE, sharesReads: true };
  const commit = { kind: TxnStepKind.TXN_COMMIT, startKey: bytes("m") };
  await log.log("prepare shared intents", step(prepare, version, range));
  await log.log("abort", step({ kind: TxnStepKind.TXN_RESOLVE }, { key }));
  await log.log("prepare a put", step(prepare, put("a", "6")));
  const tokens = [revisionOf(log)];
  await log.call("commit", step({ ...commit, tokens }, put("a", "6"), put("z", "6")));
  await log.log("query", step({ kind: TxnStepKind.TXN_QUERY }, { key: bytes("z") }));
  await log.log("resolve", step({ kind: TxnStepKind.TXN_RESOLVE, tokens, withRevisions: true }, { key }));
  await log.log("forget", step({ kind: TxnStepKind.TXN_FORGET }, { key: bytes("z") }));
  await log.call(
    "commit a failed check",
    step({ ...commit, failure: TxnFailure.TXN_CHECK_FAILED, failedEntry: 0 }, version, put("z", "7")),
  );
  const tooLarge = { ...commit, failure: TxnFailure.TXN_RESULT_TOO_LARGE };
  for (const [what, entry] of Object.entries({ get: { key, ops: TxnOp.TXN_GET }, version, range }))
    await log.call(`commit too large a ${what}`, step(tooLarge, entry, put("z", "7")));

  const check = { key, ops: TxnOp.TXN_CHECK_TTL, ttlMs };
  const keep = { ...row("x", "2"), ops: TxnOp.TXN_PUT | TxnOp.TXN_KEEP_TTL };
  await log.call("check and keep a TTL", atomic(check, keep));
  await log.call("check a TTL, refused", atomic({ ...check, ttlMs: 1 }));
  await log.call("commit too large a TTL check", step(tooLarge, check, keep));
  await log.log("prepare TTLs", step(prepare, check, keep));
  await log.log(
    "resolve TTLs",
    step({ kind: TxnStepKind.TXN_RESOLVE, tokens: [0, revisionOf(log)] }, { key }, { key: keep.key }),
  );
}

async function keptTtls(log: Recorder): Promise<void> {
  const own = { key: bytes("u") };
  await log.call("put a key to update", { kind: Kind.CMD_PUT, ...row("u", "1"), ttlMs });
  await log.call("getAndPut keeps a TTL", { kind: Kind.CMD_GET_AND_PUT, ...row("u", "2") });
  const entries = [{ ...row("u", "3"), expect: bytes("2") }];
  await log.call("compareAndPutAll keeps a TTL", { kind: Kind.CMD_COMPARE_AND_PUT_ALL, entries });
  const procedure = { name: "swap", version: 1 };
  await log.call("execute keeps a TTL", { kind: Kind.CMD_EXECUTE, procedure, entries: [own], value: bytes("4") });
  const attempt = { id: "u", primaryKey: bytes("z"), term: FIRST_TERM };
  const step = (txn: TxnStepInit, entry: KeyValueInit) => ({ ...atomic(entry), txn: { ...attempt, ...txn } });
  await log.log("prepare a procedure's key", step({ kind: TxnStepKind.TXN_PREPARE }, { ...own, ops: TxnOp.TXN_GET }));
  const keep = { ...row("u", "5"), ops: TxnOp.TXN_PUT | TxnOp.TXN_KEEP_TTL };
  await log.log("resolve it", step({ kind: TxnStepKind.TXN_RESOLVE, tokens: [revisionOf(log)] }, { ...keep, ttlMs }));
  await log.call("clear a TTL", { kind: Kind.CMD_GET_AND_PUT, ...row("u", "6"), clearTtl: true });
  await log.call("delete the updated key", { kind: Kind.CMD_DELETE, ...own });
  await log.call("keep the TTL of an absent key", atomic({ ...keep, mustExist: true }));
}

/** The command with the idempotency key `id`, of the request `fingerprint`. */
function keyed(id: number, command: CommandInit, { fingerprint = id, provisional = false } = {}): CommandInit {
  const idempotency = { fingerprint: Buffer.alloc(FINGERPRINT_BYTES, fingerprint), provisional };
  return { ...command, clientId: Buffer.alloc(16, id), issuedAt: 1_700_000_000_000, idempotency };
}

const CLAIM = { kind: Kind.CMD_CLAIM };
const deleteRange = (start: string, end: string): CommandInit => ({
  kind: Kind.CMD_DELETE_RANGE,
  key: bytes(start),
  endKey: bytes(end),
});

async function idempotencyKeys(log: Recorder): Promise<void> {
  const take = { kind: Kind.CMD_GET_SEQUENCE, key, step: 1 };
  const failing = atomic({ key, ops: TxnOp.TXN_CHECK, expect: bytes("other") });
  for (const how of ["first", "repeated"]) {
    await log.log(`claim, ${how}`, keyed(1, CLAIM));
    await log.log(`getSequence with a key, ${how}`, keyed(1, take));
    await log.log(`a provisional check, ${how}`, keyed(2, failing, { provisional: true }));
    await log.log(`a final check, ${how}`, keyed(2, failing));
  }
  await log.log("reuse a key", keyed(1, take, { fingerprint: 2 }));
  await log.log("replace a result", keyed(1, { ...CLAIM, value: toBytes(CommandResult, { applied: true }) }));
  await log.log("repeat a replaced result", keyed(1, take));
}

async function splitAndMerge(log: Recorder): Promise<void> {
  const beyond = keyed(4, { kind: Kind.CMD_PUT, ...row("w", "1") });
  await log.log("put with a key, before a split", beyond);
  await log.log("split", {
    kind: Kind.CMD_SPLIT,
    split: { splitKey: bytes("m"), childRegionId: CHILD, childPeerIds: [21] },
  });
  await log.call("put beyond the region", { kind: Kind.CMD_PUT, ...row("y", "1") });
  await log.call("put in the child", { kind: Kind.CMD_PUT, ...row("y", "1") }, CHILD);
  await log.log("repeat a put in the child", beyond, CHILD);
  await log.log("delete a part of a range", keyed(3, deleteRange("l", "m")));
  await log.log("delete its other part", keyed(3, deleteRange("m", "n")), CHILD);
  const begin = async (): Promise<Uint8Array> => {
    const [target, source] = [log.replica.region(REGION), log.replica.region(CHILD)];
    const attempt = { target: target.descriptor, source: source.descriptor, attempt: target.appliedIndex + 1 };
    const value = toBytes(MergeAttempt, attemptToProto(attempt));
    await log.log("reserve a merge", { kind: Kind.CMD_MERGE_RESERVE, value });
    await log.log("prepare a merge", { kind: Kind.CMD_MERGE_PREPARE, value }, CHILD);
    return value;
  };
  const value = await begin();
  await log.log("refuse a merge", { kind: Kind.CMD_MERGE_REFUSE, value });
  await log.log("roll back a merge", { kind: Kind.CMD_MERGE_ROLLBACK, value }, CHILD);
  await log.log("release a merge", { kind: Kind.CMD_MERGE_RELEASE, value });
  await log.log("commit a merge", { kind: Kind.CMD_MERGE_COMMIT, value: await begin() });
  await log.log("repeat both parts", keyed(3, deleteRange("l", "n")));
}

async function maintenance(log: Recorder): Promise<void> {
  await log.log("verify", { kind: Kind.CMD_VERIFY, verify: { comparisonId: 1 } });
  await log.log("quarantine", {
    kind: Kind.CMD_QUARANTINE,
    quarantine: { agreeingPeerIds: [11], odd: [{ peerId: 12 }] },
  });
  log.nowMs += 2 * ttlMs;
  await log.log("no-op", { kind: Kind.CMD_NOOP });
  await log.log("sweep", {
    kind: Kind.CMD_SWEEP,
    value: toBytes(Sweep, { begins: true, rows: ["da", "dx", "dy"].map(bytes) }),
  });
  await log.log("expire sessions", { kind: Kind.CMD_EXPIRE_SESSIONS, step: ttlMs });
  await log.log("evict idempotency keys", { kind: Kind.CMD_EXPIRE_SESSIONS, idempotency: { maxBytes: 1_100 } });
  await log.log("repeat an evicted key", keyed(1, { kind: Kind.CMD_GET_SEQUENCE, key, step: 1 }));
  log.nowMs += KEY_LIFETIME_MS;
  await log.log("expire idempotency keys", { kind: Kind.CMD_EXPIRE_SESSIONS, idempotency: {} });
}

async function standby(log: Recorder): Promise<void> {
  const fence = (init: FenceInit): CommandInit => ({ kind: Kind.CMD_FENCE, value: toBytes(Fence, init) });
  const block = encodeRowBlock([
    { kind: "put", key: "da", value: bytes("1"), expiresAtMs: ttlMs },
    { kind: "delete", key: "dc" },
  ]);
  const mirror = { kind: Kind.CMD_MIRROR, value: toBytes(Mirror, { generation: 2, revision: 5_000, block }) };
  await log.call("store the agent's record", fence({ generation: 1, record: "{}" }));
  await log.call("fence", fence({ generation: 1, mode: FenceMode.FENCE_MIRROR }));
  await log.call("put behind the fence", { kind: Kind.CMD_PUT, ...row("a", "2") });
  await log.call("mirror", mirror);
  await log.call("open the fence, outdated", fence({ generation: 1 }));
  await log.call("open the fence", fence({ generation: 3 }));
  await log.call("mirror, refused", mirror);
}

export async function recordRegionCommands(log: Recorder): Promise<void> {
  for (const part of [
    values,
    counters,
    locks,
    transactions,
    keptTtls,
    idempotencyKeys,
    recordHistoryCommands,
    splitAndMerge,
    maintenance,
    standby,
  ])
    await part(log);
}
