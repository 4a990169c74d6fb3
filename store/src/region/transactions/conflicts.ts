/** Which requests an intent blocks. Pure: every replica decides the same for a command at apply. */
import { isInRange, toLatin1 } from "@rhea/common";
import { CommandKind, ReadKind, TxnFailure, TxnStepKind, type Command, type Read } from "@rhea/proto";
import { overlaps, type KeyRange } from "../../format/descriptor.js";
import { LOCK_RULES } from "../commands/locks.js";
import { ruleOf } from "../commands/table.js";
import type { IntentIndex } from "./intent-index.js";
import { localEntries } from "./operations.js";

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
}

const ofKeys = (keys: readonly Uint8Array[]): Access => ({ keys: new Set(keys.map((key) => toLatin1(key))) });
const ofEntries = (command: Command): Access => ofKeys(localEntries(command).map(({ key }) => key));
const NOTHING = ofKeys([]);
const ofRange = ({ key, endKey }: Command | Read): Access => ({
  ...NOTHING,
  range: { start: toLatin1(key), end: toLatin1(endKey) },
});

export function commandAccess(command: Command): Access {
  const { kind, txn } = command;
  if (txn?.kind === TxnStepKind.TXN_PREPARE) return { ...ofEntries(command), preparing: txn.id };
  if (txn?.kind === TxnStepKind.TXN_COMMIT && txn.failure === TxnFailure.TXN_NO_FAILURE)
    return { ...ofEntries(command), recordKey: toLatin1(txn.primaryKey) };
  const { from, keys } = ruleOf(command);
  const isOnSequence = kind === CommandKind.CMD_GET_SEQUENCE || kind === CommandKind.CMD_RESET_SEQUENCE;
  if (from !== "client" || keys === "none" || isOnSequence || kind in LOCK_RULES) return NOTHING;
  if (keys === "range") return ofRange(command);
  return keys === "key" ? ofKeys([command.key]) : ofEntries(command);
}

export const readAccess = (read: Read): Access => ({ ...keysOfRead(read), isRead: true });

function keysOfRead(read: Read): Access {
  if (read.stale) return NOTHING;
  switch (read.kind) {
    case ReadKind.READ_GET:
    case ReadKind.READ_CONTAINS_KEY:
    case ReadKind.READ_TTL:
      return ofKeys([read.key]);
    case ReadKind.READ_MULTI_GET:
      return ofKeys(read.keys);
    case ReadKind.READ_SCAN:
    case ReadKind.READ_REVERSE_SCAN:
      return ofRange(read);
    case ReadKind.READ_CHANGES:
      // A watch that starts now must not report a transaction that has already been acknowledged.
      return read.changes?.from ? NOTHING : ofRange(read);
    default:
      return NOTHING;
  }
}

export function touchesAny({ keys, range }: Access, others: Iterable<string>): boolean {
  for (const key of others) if (range ? isInRange(key, range.start, range.end) : keys.has(key)) return true;
  return false;
}

export function haveCommonKey(a: Access, b: Access): boolean {
  if (a.range && b.range) return overlaps(a.range, b.range);
  return b.range ? touchesAny(b, a.keys) : touchesAny(a, b.keys);
}

export function isBlocked({ holders, records }: IntentIndex, access: Access): boolean {
  if (access.range !== undefined) return touchesAny(access, holders.keys());
  for (const key of access.keys) if (holders.has(key) && holders.get(key) !== access.preparing) return true;
  return access.recordKey !== undefined && records.has(access.recordKey);
}
