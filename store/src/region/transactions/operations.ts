/**
 * The operations of a transaction (checks, gets, puts, deletes), and their evaluation against a region's state. Pure.
 */
import { EMPTY_BYTES, RheaError, fromLatin1, isInRange, prefixedLatin1, toLatin1, type KeyRange } from "@rhea/common";
import {
  MIN_LEVEL,
  rulesAt,
  CommandKind,
  LIMITS,
  TRANSACTION_LIMITS,
  TxnOp,
  TxnResult,
  toBytes,
  decodeLock,
} from "@rhea/proto";
import { RangeDigest, highestKeyOf, isRangeCheck } from "@rhea/proto";
import type { Command, KeyValue, TxnValue } from "@rhea/proto";
import { DATA, LOCKS } from "../../format/keys.js";
import { checkKey, checkKeyCount, checkTtl, checkValue } from "../commands/checks.js";
import {
  NOT_APPLIED,
  inKeyOrder,
  keepsTtls,
  matches,
  type ApplyContext,
  type Change,
  type Decision,
  type View,
} from "../commands/decision.js";
import { RANGES_TOO_LARGE, checksRanges, validateRangeChecks } from "./range-checks.js";

/** Of single keys. */
const CHECKS = TxnOp.TXN_CHECK | TxnOp.TXN_CHECK_REVISION | TxnOp.TXN_CHECK_LOCK | TxnOp.TXN_CHECK_TTL;
const READS = CHECKS | TxnOp.TXN_GET | TxnOp.TXN_KEEP_TTL;
const WRITES = TxnOp.TXN_PUT | TxnOp.TXN_DELETE;

const hasSeveralBits = (bits: number): boolean => (bits & (bits - 1)) !== 0;
export const isCheck = ({ ops }: KeyValue): boolean => (ops & CHECKS) !== 0;
const isRevisionCheck = ({ ops }: KeyValue): boolean => (ops & TxnOp.TXN_CHECK_REVISION) !== 0;
export const isLockCheck = ({ ops }: KeyValue): boolean => (ops & TxnOp.TXN_CHECK_LOCK) !== 0;
const usesRevision = (entry: KeyValue): boolean => isRevisionCheck(entry) || isLockCheck(entry);
export const isTtlCheck = ({ ops }: KeyValue): boolean => (ops & TxnOp.TXN_CHECK_TTL) !== 0;
export const keepsTtl = ({ ops }: KeyValue): boolean => (ops & TxnOp.TXN_KEEP_TTL) !== 0;
const readsTtl = (entry: KeyValue): boolean => isTtlCheck(entry) || keepsTtl(entry);
/** Whether it reads a row only for its version or TTL, so that neither request nor result shows the row's size. */
export const readsMetadata = (entry: KeyValue): boolean => isRevisionCheck(entry) || readsTtl(entry);
const isValueCheck = ({ ops }: KeyValue): boolean => (ops & TxnOp.TXN_CHECK) !== 0;
export const isGet = ({ ops }: KeyValue): boolean => (ops & TxnOp.TXN_GET) !== 0;
export const isPut = ({ ops }: KeyValue): boolean => (ops & TxnOp.TXN_PUT) !== 0;
export const isWrite = ({ ops }: KeyValue): boolean => (ops & WRITES) !== 0;
export const dataKey = ({ key }: KeyValue): string => prefixedLatin1(DATA, key);
const readKey = (entry: KeyValue): string => prefixedLatin1(isLockCheck(entry) ? LOCKS : DATA, entry.key);

/** The kinds of command that may span regions. */
export const CROSS_REGION_KINDS: ReadonlySet<CommandKind> = new Set([
  CommandKind.CMD_TRANSACTION,
  CommandKind.CMD_COMPARE_AND_PUT_ALL,
  CommandKind.CMD_COMPARE_AND_WRITE_ALL,
  CommandKind.CMD_EXECUTE,
]);

/** Sessions keep results, so the wording is replicated state: changing it takes a feature level. */
const RESULT_TOO_LARGE: Decision = {
  result: {
    error: {
      code: "BATCH_TOO_LARGE",
      message: `atomic: the values to return exceed ${TRANSACTION_LIMITS.resultBytes} bytes: get fewer keys`,
    },
  },
  changes: [],
};

const VERSIONED_TOO_LARGE: Decision = {
  result: {
    error: {
      code: "BATCH_TOO_LARGE",
      message:
        `atomic: the values to return exceed ${TRANSACTION_LIMITS.resultBytes} bytes, or those whose versions ` +
        `are checked exceed ${TRANSACTION_LIMITS.versionedBytes}: use fewer keys`,
    },
  },
  changes: [],
};

const TTLS_TOO_LARGE: Decision = {
  result: {
    error: {
      code: "BATCH_TOO_LARGE",
      message:
        `atomic: the values to return exceed ${TRANSACTION_LIMITS.resultBytes} bytes, or those that it checks ` +
        `or whose TTLs it keeps exceed ${TRANSACTION_LIMITS.versionedBytes}: use fewer keys`,
    },
  },
  changes: [],
};

/** The result of operations that read too much. */
export function tooLarge(operations: readonly KeyValue[]): Decision {
  if (operations.some(readsTtl)) return TTLS_TOO_LARGE;
  if (operations.some(isRangeCheck)) return RANGES_TOO_LARGE;
  return operations.some(isRevisionCheck) ? VERSIONED_TOO_LARGE : RESULT_TOO_LARGE;
}

/** Validates a client's CMD_TRANSACTION before it is proposed. Throws the caller's error. */
export function checkTransaction(command: Command): void {
  if (command.entries.length === 0) throw new RheaError("INVALID_ARGUMENT", "atomic without entries");
  if (checksRanges(command)) validateRangeChecks(command);
  const entries = command.entries.filter((entry) => !isRangeCheck(entry));
  for (const entry of entries) {
    const { key, value, expect, ops, remove, ttlMs, revision } = entry;
    checkKey(key);
    checkValue(value, "atomic");
    if (ops === 0 || (ops & ~(READS | WRITES)) !== 0 || hasSeveralBits(ops & WRITES) || hasSeveralBits(ops & CHECKS))
      throw new RheaError(
        "INVALID_ARGUMENT",
        `atomic: ops ${ops} is not a set of TxnOp with at most one check and one write`,
      );
    if (isLockCheck(entry) && ops !== TxnOp.TXN_CHECK_LOCK)
      throw new RheaError("INVALID_ARGUMENT", `atomic: ops ${ops} combines a lock check with another operation`);
    if (isTtlCheck(entry) && (ops !== TxnOp.TXN_CHECK_TTL || ttlMs === 0))
      throw new RheaError("INVALID_ARGUMENT", "atomic: TXN_CHECK_TTL needs ttl_ms, and an entry of its own");
    if (keepsTtl(entry) && (!isPut(entry) || ttlMs > 0))
      throw new RheaError("INVALID_ARGUMENT", "atomic: TXN_KEEP_TTL needs TXN_PUT, without ttl_ms");
    const hasStrayWrite = !isPut(entry) && (value.length > 0 || (ttlMs > 0 && !isTtlCheck(entry)));
    if (entry.mustExist && !keepsTtl(entry))
      throw new RheaError("INVALID_ARGUMENT", "atomic: must_exist needs TXN_KEEP_TTL");
    const hasStrayCondition = (expect !== null && !isValueCheck(entry)) || (revision !== 0 && !usesRevision(entry));
    if (remove || hasStrayCondition || hasStrayWrite)
      throw new RheaError("INVALID_ARGUMENT", `atomic: an entry has a field that its ops (${ops}) do not use`);
    if (ttlMs > 0) checkTtl({ ...command, ttlMs }, true);
  }
  checkKeyCount(new Set(entries.map(({ key }) => toLatin1(key))).size, TRANSACTION_LIMITS.keys);
}

/** An operation without its get and its write. */
export function checkOf(entry: KeyValue): KeyValue {
  if (isTtlCheck(entry)) return entry;
  return { ...entry, ops: entry.ops & CHECKS, value: EMPTY_BYTES, remove: false, ttlMs: 0 };
}

/** Whether the keys for which a command lists no write are only read. A procedure may write any of its keys. */
export const listsItsWrites = ({ kind }: Command): boolean => kind === CommandKind.CMD_TRANSACTION;

/**
 * Where an attempt's record goes in the committing region. A key holds one record at a time, so
 * attempts that only read their highest key each take a key of their own right after it.
 */
export function recordKeyOf(command: Command, attemptId: string, { start, end }: KeyRange): Uint8Array {
  // The region may own only the end of a checked range, and none of the listed keys.
  let highest: Uint8Array = fromLatin1(start);
  for (const { key } of command.entries) if (Buffer.compare(key, highest) > 0) highest = key;
  const isWritten = command.entries.some((entry) => isWrite(entry) && Buffer.compare(entry.key, highest) === 0);
  if (isWritten || !listsItsWrites(command)) return highest;
  const own = `${toLatin1(highest)}\0${attemptId}`;
  return own.length <= LIMITS.keyBytes && isInRange(own, "", end) ? fromLatin1(own) : highest;
}

/**
 * Expresses a command of {@link CROSS_REGION_KINDS} as operations. A procedure's writes are not known before it runs.
 * `mayKeepTtls`: false to evaluate an entry from before that rule. A prepare names its operations, so it needs no
 * level.
 */
export function operationsOf({ kind, entries, ttlMs, clearTtl }: Command, mayKeepTtls = true): readonly KeyValue[] {
  if (kind === CommandKind.CMD_TRANSACTION) return entries;
  if (kind === CommandKind.CMD_EXECUTE) return entries.map((entry) => ({ ...entry, ops: TxnOp.TXN_GET }));
  const put = TxnOp.TXN_PUT | (mayKeepTtls && ttlMs === 0 && !clearTtl ? TxnOp.TXN_KEEP_TTL : 0);
  return entries.map((entry) => ({
    ...entry,
    ttlMs,
    mustExist: false,
    ops: TxnOp.TXN_CHECK | (entry.remove ? TxnOp.TXN_DELETE : put),
  }));
}

/**
 * The operations below the committing region, which begins at `startKey`, in the order in which they are prepared. The
 * coordinator and every replica compute this list separately, and match the commit step's tokens and values to it by
 * position.
 */
export function remoteOperations(command: Command, startKey: Uint8Array): KeyValue[] {
  return inKeyOrder(operationsOf(command).filter(({ key }) => Buffer.compare(key, startKey) < 0)).map((entry) =>
    isRangeCheck(entry) && Buffer.compare(highestKeyOf(entry), startKey) >= 0 ? { ...entry, value: startKey } : entry,
  );
}

/** The entries of a command that the region applying it must own: all, except in a commit step. */
export function localEntries({ txn, entries }: Command, all: readonly KeyValue[] = entries): readonly KeyValue[] {
  return txn === null || txn.startKey.length === 0
    ? all
    : all.filter(({ key }) => Buffer.compare(key, txn.startKey) >= 0);
}

/** The engine keys that the operations read. */
export function readKeys(operations: readonly KeyValue[]): string[] {
  return operations.filter(({ ops }) => (ops & READS) !== 0).map(readKey);
}

/** The result of a command whose check has failed. It names the entry, if that is one of the command's own. */
export function checkFailed({ entries }: Command, failed: KeyValue | undefined, context: ApplyContext): Decision {
  const failedEntry = failed === undefined ? -1 : entries.indexOf(failed);
  if (failedEntry < 0 || !rulesAt(context.featureLevel ?? MIN_LEVEL).namesFailedCheck) return NOT_APPLIED;
  return { result: { applied: false, value: toBytes(TxnResult, { failedEntry }) }, changes: [] };
}

/**
 * Evaluates the checks among a command's `operations`, and returns its result unless all hold. Key order makes the
 * first failure the same wherever the regions' boundaries are.
 */
export function refusalByChecks(
  view: View,
  command: Command,
  operations: readonly KeyValue[],
  context: ApplyContext,
): Decision | undefined {
  let versionedBytes = 0;
  let countedKey: string | undefined;
  for (const entry of inKeyOrder(operations.filter((each) => isCheck(each) || keepsTtl(each)))) {
    const value = view(readKey(entry));
    if (isCheck(entry) && !holds(entry, value, context)) return checkFailed(command, entry, context);
    if (entry.mustExist && value === undefined && keepsTtls(context)) return checkFailed(command, entry, context);
    if (!readsMetadata(entry)) continue;
    if (isRevisionCheck(entry) || dataKey(entry) !== countedKey) versionedBytes += value?.length ?? 0;
    countedKey = dataKey(entry);
    if (versionedBytes > TRANSACTION_LIMITS.versionedBytes)
      return operations.some(readsTtl) ? TTLS_TOO_LARGE : VERSIONED_TOO_LARGE;
  }
  return undefined;
}

function holds(check: KeyValue, value: Buffer | undefined, { revisionOf, expiryOf, timestamp }: ApplyContext): boolean {
  if (isValueCheck(check)) return matches(value, check.expect);
  if (value === undefined) return false;
  if (isTtlCheck(check)) return (expiryOf?.(dataKey(check)) ?? Infinity) <= timestamp + check.ttlMs;
  return (isLockCheck(check) ? decodeLock(value).fencingToken : revisionOf?.(dataKey(check))) === check.revision;
}

/** Adds this region's part of each range to the prepared one, and returns the command's result unless all match. */
function refusalByRanges(command: Command, context: ApplyContext): Decision | undefined {
  const { ranges } = context;
  if (ranges?.isTooLarge === true) return RANGES_TOO_LARGE;
  const failed = inKeyOrder(command.entries.filter(isRangeCheck)).find((check, at) => {
    const whole = new RangeDigest().include(command.txn?.ranges[at]).include(ranges?.parts.get(check)).summary();
    return whole.keys !== check.revision || Buffer.compare(whole.digest, check.expect ?? EMPTY_BYTES) !== 0;
  });
  return failed && checkFailed(command, failed, context);
}

/** The results of the gets, or undefined if they exceed the limit. */
export function readValues(
  view: View,
  operations: readonly KeyValue[],
  revisionOf: ApplyContext["revisionOf"],
  ttlOf?: (key: string) => number,
): TxnValue[] | undefined {
  const values: TxnValue[] = [];
  let bytes = 0;
  for (const entry of operations.filter(isGet)) {
    const value = view(dataKey(entry)) ?? null;
    if ((bytes += value?.length ?? 0) > TRANSACTION_LIMITS.resultBytes) return undefined;
    values.push({ value, revision: (value && revisionOf?.(dataKey(entry))) ?? 0, ttlMs: ttlOf?.(dataKey(entry)) ?? 0 });
  }
  return values;
}

/** The last write of each key, by engine key. If it keeps the TTL, that is the one which earlier writes have left. */
export function lastWrites(operations: readonly KeyValue[]): Map<string, KeyValue> {
  const writes = new Map<string, KeyValue>();
  for (const entry of operations.filter(isWrite)) {
    const key = dataKey(entry);
    const earlier = keepsTtl(entry) ? writes.get(key) : undefined;
    writes.set(key, earlier && !keepsTtl(earlier) ? { ...entry, ops: TxnOp.TXN_PUT, ttlMs: earlier.ttlMs } : entry);
  }
  return writes;
}

/** The effect of a put or delete on an engine key at region time `nowMs`. `keptExpiry`: for TXN_KEEP_TTL. */
export function changeOf(key: string, write: KeyValue, nowMs: number, keptExpiry: number | undefined): Change {
  if (!isPut(write)) return { key, value: undefined };
  if (keepsTtl(write)) return { key, value: write.value, expiresAt: keptExpiry, isExpiryKept: true };
  return { key, value: write.value, expiresAt: write.ttlMs === 0 ? undefined : nowMs + write.ttlMs };
}

/** Evaluates a command's checks and writes in this region, and all its gets. */
export function evaluate(view: View, command: Command, context: ApplyContext): Decision {
  const all = operationsOf(command, keepsTtls(context));
  const local = localEntries(command, all);
  const refusal = refusalByChecks(view, command, local, context) ?? refusalByRanges(command, context);
  if (refusal !== undefined) return refusal;
  const withRevisions = command.withRevisions && rulesAt(context.featureLevel ?? MIN_LEVEL).returnsRevisions;
  const values = readValues(view, all, withRevisions ? context.revisionOf : undefined);
  if (values === undefined) return tooLarge(all);
  const writes = lastWrites(local);
  // The coordinator adds the revisions of other regions' puts, once those are resolved.
  const revisions = (withRevisions ? all.filter(isPut) : []).map((put) => {
    const last = writes.get(dataKey(put));
    return last !== undefined && isPut(last) ? context.revision : 0;
  });
  return {
    result: {
      applied: true,
      value: values.length + revisions.length === 0 ? null : toBytes(TxnResult, { values, revisions }),
    },
    changes: [...writes].map(([key, write]) => changeOf(key, write, context.timestamp, context.expiryOf?.(key))),
  };
}
