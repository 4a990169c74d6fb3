/** The commands of a new fixture that set policies, and that leave, trim, purge and restore versions. */
import {
  CommandKind as Kind,
  LostInterval,
  KeyHistory,
  KeyPolicy,
  PolicyPart,
  Sweep,
  TxnOp,
  TxnStepKind,
  toBytes,
} from "@rhea/proto";
import type { CommandInit, HistoryLimitsInit } from "@rhea/proto";
import { REGION, bytes } from "../test-engine.js";
import type { Recorder } from "./recorder.js";

const NAMES = { prefix: "h/", name: "flags" };
const RANGE = { key: bytes("h/"), endKey: bytes("h0") };
const maxAgeMs = 60_000;

const put = (key: string, value: string, ttlMs = 0): CommandInit => ({
  kind: Kind.CMD_PUT,
  key: bytes(key),
  value: bytes(value),
  ttlMs,
});
const sweep = (...rows: string[]): CommandInit => ({
  kind: Kind.CMD_SWEEP,
  value: toBytes(Sweep, { rows: rows.map(bytes) }),
});

function setPolicy(history: HistoryLimitsInit | null): CommandInit {
  return { kind: Kind.CMD_SET_POLICY, ...RANGE, value: toBytes(KeyPolicy, { ...NAMES, history }) };
}

export async function recordHistoryCommands(log: Recorder): Promise<void> {
  await log.call("put before any history", put("h/a", "0"));
  await log.call("keep history", setPolicy({ versions: 3, maxAgeMs }));
  for (const value of ["1", "2", "3"]) await log.call("put with history", put("h/a", value));
  await log.call("put with history and a TTL", put("h/b", "1", 10));
  await log.call("renew with history", { kind: Kind.CMD_RENEW, key: bytes("h/b"), ttlMs: 20 });
  log.nowMs += 100;
  await log.log("sweep a value with history", sweep("dh/b"));
  const entries = [{ key: bytes("h/c"), value: bytes("1"), ops: TxnOp.TXN_PUT }];
  const step = { id: "history", primaryKey: bytes("z") };
  await log.log("prepare with history", { kind: Kind.CMD_TRANSACTION, entries, txn: { ...step, sharesReads: true } });
  const [tokens, origin] = [[log.replica.region(REGION).revision], { author: "other", timeMs: log.nowMs }];
  const resolve = { ...step, kind: TxnStepKind.TXN_RESOLVE, tokens, origin };
  await log.log("resolve with history", { kind: Kind.CMD_TRANSACTION, entries: [{ key: bytes("h/c") }], txn: resolve });
  await log.call("delete a range with history", { kind: Kind.CMD_DELETE_RANGE, ...RANGE });
  await log.call("purge", { kind: Kind.CMD_PURGE_HISTORY, entries: [{ key: bytes("h/a") }] });
  await log.call("keep history for longer", setPolicy({ versions: 3, maxAgeMs: 2 * maxAgeMs }));
  log.nowMs += 3 * maxAgeMs;
  await log.call("put with history after a pause", put("h/c", "2"));
  await log.call("put the same value", put("h/c", "2"));
  await log.log("trim", { kind: Kind.CMD_TRIM_HISTORY, entries: ["h/a", "h/b"].map((key) => ({ key: bytes(key) })) });
  await log.call("remove the policy", setPolicy(null));
  const stored = toBytes(KeyHistory, {
    versions: [{ value: bytes("1"), timeMs: 1 }, { timeMs: 2 }],
    updatedMs: 2,
    maxAgeMs,
  });
  await log.call("restore a history", {
    kind: Kind.CMD_RESTORE_HISTORY,
    entries: [{ key: bytes("h/d"), value: stored, ttlMs: maxAgeMs }],
  });
  const part = toBytes(PolicyPart, { ...RANGE, policy: { ...NAMES, history: { versions: 2, maxAgeMs } }, sinceMs: 1 });
  await log.call("restore a policy", { kind: Kind.CMD_RESTORE_POLICY, ...RANGE, value: part });
  const gap = toBytes(LostInterval, { fromMs: 1_000, untilMs: 2_000 });
  await log.call("cut policies to the region", { kind: Kind.CMD_FINISH_POLICIES, ...RANGE, value: gap });
}
