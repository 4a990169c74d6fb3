/**
 * Which requests an intent blocks. Pure: every replica decides the same for a command at apply, so changing what blocks
 * a command needs a feature level.
 *
 * An intent is a replicated lock of one attempt at a cross-region transaction. An exclusive intent (`holders`) blocks
 * reads and writes of its key, because its write may be committed already. A shared intent (`shares`, `ranges`) guards
 * what the attempt has read: it blocks writes, and blocks reads only if they could see the value expire.
 */
import { isInRange, toLatin1, overlaps, type KeyRange } from "@rhea/common";
import { ReadKind, TxnFailure, TxnShareKind, TxnStepKind, isRangeCheck } from "@rhea/proto";
import type { Command, Read, TxnShare } from "@rhea/proto";
import { DATA } from "../../format/keys.js";
import { decodeEnvelope, expiryOf } from "../../format/value-envelope.js";
import type { KvEngine } from "../../kv/engine.js";
import { ruleOf } from "../commands/table.js";
import { readRuleOf } from "../read-rules.js";
import type { ReadonlyIntents, RangeIntent } from "./intent-index.js";
import { MAX_SHARES } from "./intent-row.js";
import { isLockCheck, isWrite, listsItsWrites, localEntries } from "./operations.js";
import { checkedRange, checksRanges } from "./range-checks.js";

/** The user keys (Latin-1) whose values a request reads or writes. */
export interface Access {
  readonly keys: ReadonlySet<string>;
  readonly range?: KeyRange;
  /** Set for a read, which waits neither for other reads nor for read locks. */
  readonly isRead?: true;
  /** For a prepare: its attempt, whose intents do not block it. */
  readonly preparing?: string;
  /** For a commit: its primary key, which can hold only one record at a time. */
  readonly recordKey?: string;
  /** For a transaction: those of `keys` that it only checks or gets. */
  readonly sharedKeys?: ReadonlySet<string>;
  /** For a transaction: the distributed locks that it checks. */
  readonly checkedLocks?: ReadonlySet<string>;
  /** For a transaction: the ranges that it checks, if any. */
  readonly checkedRanges?: readonly KeyRange[];
  /** The distributed lock that it acquires or releases. A lock's renewal never waits. */
  readonly changedLock?: string;
  /** The key whose TTL it extends. */
  readonly renewedKey?: string;
}

/** The replicated state of a region that decides whether a request is blocked. */
export interface IntentState {
  readonly intents: ReadonlyIntents;
  readonly descriptor: { readonly epoch: { readonly version: number } };
  readonly time: { readonly timestamp: number };
  readonly context: { readonly overlay: Pick<KvEngine, "get"> };
}

const ofKeys = (keys: readonly Uint8Array[]): Access => ({ keys: new Set(keys.map((key) => toLatin1(key))) });
const NOTHING = ofKeys([]);
const ofRange = ({ key, endKey }: Command | Read): Access => ({
  ...NOTHING,
  range: { start: toLatin1(key), end: toLatin1(endKey) },
});

function ofEntries(command: Command): Access {
  const entries = localEntries(command);
  if (!listsItsWrites(command) || command.entries.every(isWrite)) return ofKeys(entries.map(({ key }) => key));
  const [keys, checkedLocks] = [new Set<string>(), new Set<string>()];
  for (const entry of entries) (isLockCheck(entry) ? checkedLocks : keys).add(toLatin1(entry.key));
  if (command.txn?.kind === TxnStepKind.TXN_PREPARE && !command.txn.sharesReads) return { keys, checkedLocks };
  const sharedKeys = new Set(keys);
  for (const entry of entries) if (isWrite(entry)) sharedKeys.delete(toLatin1(entry.key));
  if (!checksRanges(command)) return { keys, sharedKeys, checkedLocks };
  return { keys, sharedKeys, checkedLocks, checkedRanges: command.entries.filter(isRangeCheck).map(checkedRange) };
}

export function commandAccess(command: Command): Access {
  const { key, txn } = command;
  const { conflicts, keys } = ruleOf(command);
  switch (conflicts) {
    case "values":
      if (keys === "range") return ofRange(command);
      return keys === "key" ? ofKeys([key]) : ofEntries(command);
    case "ttl":
      return { ...ofKeys([key]), renewedKey: toLatin1(key) };
    case "lock":
      return { ...NOTHING, changedLock: toLatin1(key) };
    case "prepare":
      return { ...ofEntries(command), preparing: txn?.id ?? "" };
    case "commit":
      if (txn?.failure !== TxnFailure.TXN_NO_FAILURE) return NOTHING;
      return { ...ofEntries(command), recordKey: toLatin1(txn.primaryKey) };
    case "none":
      return NOTHING;
  }
}

export const readAccess = (read: Read): Access => ({ ...keysOfRead(read), isRead: true });

function keysOfRead(read: Read): Access {
  const rule = readRuleOf(read);
  if ((read.stale && read.atMs === null) || rule?.rows !== DATA) return NOTHING;
  // Only a watch that starts now waits: it must not report a transaction that has already been acknowledged.
  if (read.kind === ReadKind.READ_CHANGES && read.changes?.from) return NOTHING;
  return rule.keys === "range" ? ofRange(read) : ofKeys(rule.keys === "key" ? [read.key] : read.keys);
}

const touches = ({ keys, range }: Access, key: string): boolean =>
  range ? isInRange(key, range.start, range.end) : keys.has(key);

export function touchesAny(access: Access, others: Iterable<string>): boolean {
  for (const key of others) if (touches(access, key)) return true;
  return false;
}

const onlyReads = ({ isRead, sharedKeys }: Access, key: string): boolean => isRead ?? sharedKeys?.has(key) ?? false;
const changesLockOf = ({ changedLock }: Access, { checkedLocks }: Access): boolean =>
  changedLock !== undefined && checkedLocks?.has(changedLock) === true;

function writesIn(access: Access, range: KeyRange): boolean {
  if (access.isRead) return false;
  if (access.range) return overlaps(access.range, range);
  for (const key of access.keys) if (isInRange(key, range.start, range.end) && !onlyReads(access, key)) return true;
  return false;
}

const changesRangeOf = (writer: Access, { checkedRanges }: Access): boolean =>
  checkedRanges?.some((range) => writesIn(writer, range)) === true;

function readsOrWritesIn({ keys, range, checkedRanges = [] }: Access, other: KeyRange): boolean {
  for (const key of keys) if (isInRange(key, other.start, other.end)) return true;
  return (range ? [range] : checkedRanges).some((own) => overlaps(own, other));
}

/** Whether one of two requests writes something that the other reads or writes. */
export function areInConflict(a: Access, b: Access): boolean {
  if (a.isRead && b.isRead) return false;
  if (changesRangeOf(a, b) || changesRangeOf(b, a)) return true;
  if (b.range) return a.range ? overlaps(a.range, b.range) : areInConflict(b, a);
  for (const key of b.keys) if (touches(a, key) && !(onlyReads(a, key) && onlyReads(b, key))) return true;
  return changesLockOf(a, b) || changesLockOf(b, a);
}

export function isBlocked(state: IntentState, access: Access): boolean {
  const { holders, shares, ranges, records } = state.intents;
  // Renewing a live value changes nothing that a shared intent guards, unless that has checked the TTL.
  if (access.renewedKey !== undefined && (shares.size === 0 || !hasExpired(state, access.renewedKey)))
    return holders.has(access.renewedKey) || shares.get(access.renewedKey)?.some(isOnTtl) === true;
  if (ranges.size > 0 && isBlockedByRanges(state, access)) return true;
  if (access.checkedRanges?.some((range) => isRangeCheckBlocked(state, access, range)) === true) return true;
  if (shares.size > 0 && isBlockedByShares(state, access)) return true;
  if (access.range !== undefined) return touchesAny(access, holders.keys());
  for (const key of access.keys) if (holders.has(key) && holders.get(key) !== access.preparing) return true;
  return access.recordKey !== undefined && records.has(access.recordKey);
}

function isBlockedByRanges(state: IntentState, access: Access): boolean {
  const blocks = (intent: RangeIntent): boolean =>
    intent.share.id !== access.preparing &&
    (mayHaveExpired(state, intent) ? readsOrWritesIn : writesIn)(access, intent);
  for (const intents of state.intents.ranges.values()) if (intents.some(blocks)) return true;
  return false;
}

/**
 * Whether a value that the intent's attempt saw may have expired, which nobody must see before that attempt has ended.
 * After a split or merge the region may have another clock, so then any TTL counts.
 */
export function mayHaveExpired({ time, descriptor }: IntentState, { share: { range } }: RangeIntent): boolean {
  if (range === null || range.expiresAt === 0) return false;
  return range.expiresAt <= time.timestamp || range.version !== descriptor.epoch.version;
}

/** A range check waits as a scan does, but not for its own attempt. */
function isRangeCheckBlocked(state: IntentState, access: Access, range: KeyRange): boolean {
  const scan: Access = { ...access, range, isRead: true };
  for (const [key, id] of state.intents.holders) if (id !== access.preparing && touches(scan, key)) return true;
  return isBlockedByShares(state, scan);
}

const isOnLock = ({ kind }: TxnShare): boolean => kind === TxnShareKind.SHARE_LOCK;
const isOnTtl = ({ kind }: TxnShare): boolean => kind === TxnShareKind.SHARE_TTL;
export const isOnValue = (share: TxnShare): boolean => share.kind === TxnShareKind.SHARE_VALUE || isOnTtl(share);

function isBlockedByShares(state: IntentState, access: Access): boolean {
  const { shares } = state.intents;
  const { range, keys, preparing, changedLock, sharedKeys = [], checkedLocks = [] } = access;
  const othersOn = (key: string): TxnShare[] => shares.get(key)?.filter(({ id }) => id !== preparing) ?? [];
  if (changedLock !== undefined) return othersOn(changedLock).some(isOnLock);
  for (const key of range ? shares.keys() : keys) {
    if (!shares.has(key) || !touches(access, key)) continue;
    const others = othersOn(key);
    // An expiry is a write, so nobody may see it before the attempts that saw the value have ended.
    if (onlyReads(access, key) ? others.some(isOnValue) && hasExpired(state, key) : !others.every(isOnLock))
      return true;
  }
  return preparing !== undefined && [...sharedKeys, ...checkedLocks].some((key) => othersOn(key).length >= MAX_SHARES);
}

function hasExpired({ time, context }: IntentState, key: string): boolean {
  try {
    const envelope = context.overlay.get(DATA + key);
    if (envelope === undefined || expiryOf(envelope) > time.timestamp) return false;
    decodeEnvelope(DATA + key, envelope);
    return true;
  } catch {
    // The request goes on to read the row, and reports the damage.
    return false;
  }
}
