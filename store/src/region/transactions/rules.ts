/**
 * The command table's rows for a one-region transaction and for the steps of two-phase commit. Pure. They run only
 * after `conflicts.ts` has found no intent of another attempt on their keys. Every step may be duplicated or arrive
 * late.
 *
 * An intent is a lock on a key, stored with the pending write. For example, a transaction puts a=1 in region A and z=2
 * in region Z, which coordinates because it has the highest key:
 *
 *     A's log  prepare  stores the intent a=1, whose token is A's new revision, say 41; requests for a now wait
 *     Z's log  commit   writes z=2 and a transaction record that lists (a, 41); the client gets its response
 *     A's log  resolve  the token matches, so a=1 is written and the intent is deleted
 *
 * Z then deletes the record. If the coordinator dies, A's leader queries Z through Z's log: a record means
 * committed, and no record means aborted.
 */
import { InvariantError, asBuffer, prefixedLatin1 } from "@rhea/common";
import { CommandKind, TRANSACTION_LIMITS, toBytes } from "@rhea/proto";
import { TxnFailure, TxnOp, TxnRecord, TxnResult, TxnShareKind, TxnStepKind } from "@rhea/proto";
import type { Command, KeyValue, KeyValueInit, TxnIntent, TxnStep } from "@rhea/proto";
import { INTENTS, TXN_RECORDS } from "../../format/keys.js";
import {
  applied,
  inKeyOrder,
  keepsTtls,
  type Change,
  type Decision,
  type ApplyContext,
  type View,
} from "../commands/decision.js";
import { EXECUTE_RULE, valuesTooLarge } from "../commands/execute.js";
import { computeOf, deleteOf, putOf, writesNothing, type Write } from "../commands/writes.js";
import { decodeIntentRow, encodeIntentRow, withShare, withoutAttempt, type IntentRow } from "./intent-row.js";
import {
  changeOf,
  checkFailed,
  checkTransaction,
  dataKey,
  evaluate,
  isGet,
  isLockCheck,
  isPut,
  isTtlCheck,
  isWrite,
  keepsTtl,
  lastWrites,
  localEntries,
  operationsOf,
  readKeys,
  readValues,
  refusalByChecks,
  remoteOperations,
  tooLarge,
} from "./operations.js";

const intentKey = ({ key }: KeyValue): string => prefixedLatin1(INTENTS, key);
const recordKey = (command: Command): string => prefixedLatin1(TXN_RECORDS, stepOf(command).primaryKey);

function stepOf({ txn }: Command): TxnStep {
  if (txn === null) throw new InvariantError("a command without a step was applied as a transaction step");
  return txn;
}

function shareKindOf(view: View, entry: KeyValue): TxnShareKind {
  if (isLockCheck(entry)) return TxnShareKind.SHARE_LOCK;
  if (isTtlCheck(entry)) return TxnShareKind.SHARE_TTL;
  return view(dataKey(entry)) === undefined ? TxnShareKind.SHARE_ABSENCE : TxnShareKind.SHARE_VALUE;
}

/** A kept expiry is also stored as the time left, for a restore, or a region that has another clock by the resolve. */
function pendingWrite(entry: KeyValue, context: ApplyContext): Pick<IntentRow, "write" | "kept"> {
  const { ops, value, ttlMs } = entry;
  const expiresAt = keepsTtl(entry) ? context.expiryOf?.(dataKey(entry)) : undefined;
  if (expiresAt === undefined) return { write: { ops, value, ttlMs } };
  return {
    write: { ops, value, ttlMs: expiresAt - context.timestamp },
    kept: { expiresAt, version: context.epochVersion },
  };
}

/** An intent postpones its key's expiry until after the resolve. */
function keptExpiryOf(
  { kept }: TxnIntent,
  write: KeyValue,
  { timestamp, epochVersion }: ApplyContext,
): number | undefined {
  if (kept === null) return undefined;
  return kept.version === epochVersion ? Math.max(kept.expiresAt, timestamp + 1) : timestamp + write.ttlMs;
}

/** Writes all intents or none. A repeated prepare keeps the existing ones, with their tokens. */
function prepare(view: View, command: Command, context: ApplyContext): Decision {
  const { revision, ranges } = context;
  const { entries } = command;
  const { id, primaryKey, sharesReads } = stepOf(command);
  const refusal = refusalByChecks(view, command, entries, context);
  if (refusal !== undefined) return refusal;
  // A procedure's writes are not known yet, so each of its keys is ready to keep its expiry.
  const expiryOf = keepsTtls(context) && !sharesReads ? context.expiryOf : undefined;
  const ttlOf = (key: string): number => (expiryOf?.(key) ?? context.timestamp) - context.timestamp;
  const values = readValues(view, entries, context.revisionOf, ttlOf);
  if (values === undefined || ranges?.isTooLarge === true) return tooLarge(entries);
  const writes = lastWrites(entries);
  const withIntent = (row: IntentRow, entry: KeyValue): IntentRow => {
    const part = ranges?.parts.get(entry);
    if (ranges !== undefined && part !== undefined) {
      const range = { endKey: entry.value, expiresAt: part.expiresAt, version: ranges.version };
      return withShare(row, { id, primaryKey, kind: TxnShareKind.SHARE_RANGE, range });
    }
    const last = writes.get(dataKey(entry));
    if (isLockCheck(entry) || (sharesReads && last === undefined))
      return withShare(row, { id, primaryKey, kind: shareKindOf(view, entry), range: null });
    const expiresAt = expiryOf?.(dataKey(entry));
    const kept = expiresAt === undefined ? undefined : { kept: { expiresAt, version: context.epochVersion } };
    const pending = last ? pendingWrite(last, context) : kept;
    return row.id === id ? row : { id, primaryKey, token: revision, ...pending, shares: row.shares };
  };
  const changed = new Map<string, IntentRow>();
  const tokens = entries.map((entry) => {
    const key = intentKey(entry);
    const before = changed.get(key) ?? decodeIntentRow(view(key));
    const after = withIntent(before, entry);
    if (after !== before) changed.set(key, after);
    return after.id === id ? (after.token ?? revision) : revision;
  });
  const changes = [...changed].map(([key, row]) => ({ key, value: encodeIntentRow(row) }));
  const result = {
    values,
    tokens,
    ranges: ranges && [...ranges.parts.values()],
    endKey: ranges?.endKey,
    historyMs: context.historyMs,
  };
  return { result: { applied: true, value: toBytes(TxnResult, result) }, changes };
}

/** The commit point: evaluates the client's command, writes this region's keys, and stores the transaction record. */
function commit(localView: View, command: Command, context: ApplyContext): Decision {
  const { id, failure, failedEntry, startKey, tokens, values, historyMs } = stepOf(command);
  const isProcedure = command.kind === CommandKind.CMD_EXECUTE;
  if (failure === TxnFailure.TXN_RESULT_TOO_LARGE)
    return isProcedure ? valuesTooLarge(command, 0) : tooLarge(command.entries);
  const remote = remoteOperations(command, startKey);
  if (failure === TxnFailure.TXN_CHECK_FAILED)
    return checkFailed(
      command,
      failedEntry === null ? undefined : inKeyOrder(operationsOf(command))[failedEntry],
      context,
    );
  const intents = new Map(remote.map((entry, at) => [dataKey(entry), { key: entry.key, token: tokens[at] ?? 0 }]));
  const remoteValues = new Map(remote.filter(isGet).map((entry, at) => [dataKey(entry), values[at]]));
  const view: View = (key) => {
    const value = intents.has(key) ? remoteValues.get(key)?.value : localView(key);
    return value ? asBuffer(value) : undefined;
  };
  const revisionOf = (key: string): number | undefined => remoteValues.get(key)?.revision ?? context.revisionOf?.(key);
  const expiryOf = (key: string): number | undefined => {
    const ttlMs = remoteValues.get(key)?.ttlMs;
    if (ttlMs === undefined) return context.expiryOf?.(key);
    return ttlMs === 0 ? undefined : context.timestamp + ttlMs;
  };
  const decision = isProcedure
    ? EXECUTE_RULE.decide(view, command, { ...context, expiryOf })
    : evaluate(view, command, { ...context, revisionOf });
  const computed = new Map(decision.changes.filter(({ key }) => intents.has(key)).map((one) => [one.key, one]));
  // Committing an intent without a write is the same as aborting it, which needs no record. But a region with history
  // must learn the commit's time, so that it dates later writes of the keys that were read after it.
  const hasWrites = computed.size > 0 || remote.some(isWrite) || (historyMs > 0 && decision.changes.length > 0);
  if (decision.result.applied !== true || !hasWrites) return decision;
  const record = toBytes(TxnRecord, {
    id,
    entries: [...intents].map(([engineKey, { key }]) => ({
      key,
      ...writeOf(computed.get(engineKey), context.timestamp),
    })),
    tokens: [...intents.values()].map(({ token }) => token),
    origin: context.origin,
  });
  const local = decision.changes.filter(({ key }) => !intents.has(key));
  return { ...decision, changes: [...local, { key: recordKey(command), value: record }] };
}

/** Each region has its own clock, so an expiry is sent as a TTL. */
function writeOf(change: Change | undefined, nowMs: number): KeyValueInit {
  if (change === undefined) return {};
  const { value, expiresAt = nowMs, isExpiryKept } = change;
  const ops = TxnOp.TXN_PUT | (isExpiryKept ? TxnOp.TXN_KEEP_TTL : 0);
  return value === undefined ? { ops: TxnOp.TXN_DELETE } : { ops, value, ttlMs: expiresAt - nowMs };
}

/** Removes the attempt's intents, and applies the writes of those that were committed. */
function resolve(view: View, command: Command, context: ApplyContext): Decision {
  const { id, tokens, withRevisions } = stepOf(command);
  const putKeys: Uint8Array[] = [];
  const changes: Change[] = [];
  for (const [at, entry] of command.entries.entries()) {
    const intent = decodeIntentRow(view(intentKey(entry)));
    const rest = withoutAttempt(intent, id);
    if (rest !== intent) changes.push({ key: intentKey(entry), value: encodeIntentRow(rest) });
    if (intent.id !== id) continue;
    // An intent that a late prepare has created again has a newer token. Its write could overwrite later ones.
    if (intent.token !== tokens[at]) continue;
    const write = isWrite(entry) ? entry : intent.write;
    if (write !== null)
      changes.push(changeOf(dataKey(entry), write, context.timestamp, keptExpiryOf(intent, write, context)));
    if (write !== null && isPut(write)) putKeys.push(entry.key);
  }
  if (!withRevisions) return applied(changes);
  return { result: { applied: true, value: toBytes(TxnResult, { putKeys }) }, changes };
}

/** The attempt's encoded record, if it has one. */
function recordOf(view: View, command: Command): Buffer | null {
  const row = view(recordKey(command));
  return row !== undefined && TxnRecord.decode(row).id === stepOf(command).id ? row : null;
}

const query = (view: View, command: Command): Decision => ({
  result: { applied: true, value: recordOf(view, command) },
  changes: [],
});

const forget = (view: View, command: Command): Decision =>
  applied(recordOf(view, command) === null ? [] : [{ key: recordKey(command), value: undefined }]);

/** `isProcedure`: its keys are listed as gets, and it may write any of them. */
function declaredWrites(command: Command, isProcedure: boolean): Write[] {
  return operationsOf(command).flatMap((entry) => {
    if (isWrite(entry)) return isPut(entry) ? putOf(entry) : deleteOf(entry);
    return isProcedure ? computeOf(entry) : [];
  });
}

const SHARED = {
  keys: "entries",
  // It depends on the entries: see `needsSpace`.
  grows: false,
  viewedBytes: TRANSACTION_LIMITS.requestBytes + TRANSACTION_LIMITS.resultBytes,
} as const;
const STEP = { ...SHARED, from: "store", check: stepOf } as const;
const RECORD_STEP = {
  ...STEP,
  conflicts: "none",
  writes: writesNothing,
  readSet: (command: Command) => [recordKey(command)],
} as const;

export const TRANSACTION_RULE = {
  ...SHARED,
  from: "client",
  conflicts: "values",
  blindly: "deletes",
  writes: (command: Command) => declaredWrites(command, false),
  check: checkTransaction,
  readSet: ({ entries }: Command) => readKeys(entries),
  decide: evaluate,
} as const;

export const STEP_RULES = {
  [TxnStepKind.TXN_PREPARE]: {
    ...STEP,
    conflicts: "prepare",
    writes: (command: Command) => declaredWrites(command, !stepOf(command).sharesReads),
    readSet: ({ entries }: Command) => [...readKeys(entries), ...entries.map(intentKey)],
    decide: prepare,
  },
  [TxnStepKind.TXN_COMMIT]: {
    ...STEP,
    conflicts: "commit",
    writes: (command: Command) => declaredWrites(command, command.kind === CommandKind.CMD_EXECUTE),
    blindly: "deletes",
    readSet: (command: Command) => readKeys(localEntries(command, operationsOf(command))),
    decide: commit,
  },
  [TxnStepKind.TXN_RESOLVE]: {
    ...STEP,
    conflicts: "none",
    blindly: "deletes",
    writes: ({ entries }: Command) => entries.map(({ key }): Write => ({ kind: "resolve", key })),
    readSet: ({ entries }: Command) => entries.map(intentKey),
    decide: resolve,
  },
  [TxnStepKind.TXN_QUERY]: { ...RECORD_STEP, decide: query },
  [TxnStepKind.TXN_FORGET]: { ...RECORD_STEP, decide: forget },
} as const;
