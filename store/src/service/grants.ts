/** Whether a user's grants cover all that a command or read touches. Pure. An unknown kind is refused. */
import { isInRange, prefixRange, toLatin1, type KeyRange } from "@rhea/common";
import {
  CommandKind,
  RECORD_PREFIX,
  ReadKind,
  inventoryKey,
  isRangeCheck,
  type Command,
  type Grant,
  type Read,
} from "@rhea/proto";
import type { Permissions } from "../base/api.js";
import { RangeSet } from "../kv/range-set.js";
import { policyIn } from "../region/commands/policies.js";
import { ruleOf } from "../region/commands/table.js";
import { isWrite } from "../region/transactions/operations.js";

/** Converts grants to key ranges. Writing includes reading: several commands return the previous value. */
export function permissionsOf(grants: readonly Grant[]): Permissions {
  return { readable: spansOf(grants), writable: spansOf(grants.filter(({ access }) => access === "write")) };
}

/** For a refusal: the prefixes that a user may read or write, without RheaData's records. */
export function describeGrants(access: "read" | "write", ranges: readonly KeyRange[]): string {
  const quoted = (key: string): string => JSON.stringify(Buffer.from(key, "latin1").toString().slice(0, 100));
  const prefixes = ranges
    .filter(({ start }) => !start.startsWith(RECORD_PREFIX))
    // The ranges of adjacent prefixes are merged.
    .map(({ start, end }) => quoted(start) + (end === prefixRange(start).end ? "" : ` up to ${quoted(end)}`));
  return prefixes.length === 0 ? `it may ${access} no keys` : `it may ${access} under ${prefixes.join(", ")}`;
}

/** The keys of the RheaData inventories that a transaction writes. Other ownership records end in a slash. */
export function inventoriesOf({ entries }: Command): string[] {
  const keys = entries.filter(isWrite).map(({ key }) => Buffer.from(key).toString());
  return keys.filter((key) => key.startsWith(RECORD_PREFIX) && !key.endsWith("/"));
}

/** Whether all keys that the command may change can be written. */
export function mayWrite({ readable, writable }: Permissions, command: Command): boolean {
  const { from, keys } = ruleOf(command);
  if (from !== "client") return false;
  if (keys !== "key" && keys !== "range" && !isUnsetOrIn(readable, command.key)) return false;
  if (keys !== "entries" && command.entries.some(({ key }) => !hasKey(readable, key))) return false;
  // An application can write a prefix, but only who may apply its RheaData can change or pass its policy.
  if (command.kind === CommandKind.CMD_SET_POLICY && !hasKey(writable, Buffer.from(inventoryKey(policyIn(command)))))
    return false;
  if (command.applier !== "" && inventoriesOf(command).length === 0) return false;
  if (command.kind === CommandKind.CMD_TRANSACTION)
    return command.entries.every((entry) =>
      isRangeCheck(entry)
        ? hasRange(readable, { key: entry.key, endKey: entry.value })
        : hasKey(isWrite(entry) ? writable : readable, entry.key),
    );
  switch (keys) {
    case "key":
      return hasKey(writable, command.key);
    case "entries":
      return command.entries.every(({ key }) => hasKey(writable, key));
    case "range":
      return hasRange(writable, command);
    case "none":
      return true;
  }
}

/**
 * Whether all keys that the read may show can be read. A scan is refused, never truncated, since a partial result would
 * look complete.
 */
export function mayRead({ readable, writable }: Permissions, read: Read): boolean {
  switch (read.kind) {
    case ReadKind.READ_LOCK:
      // A waiter joins the lock's queue, so it needs write permission.
      return hasKey(read.lockWait === null ? readable : writable, read.key);
    case ReadKind.READ_RESERVE:
      return hasKey(writable, read.key);
    case ReadKind.READ_GET:
    case ReadKind.READ_CONTAINS_KEY:
    case ReadKind.READ_TTL:
    case ReadKind.READ_HISTORY:
    case ReadKind.READ_WATCH_LOCK:
    case ReadKind.READ_LATEST_SEQUENCE:
      return hasKey(readable, read.key);
    case ReadKind.READ_RESERVED_KEYS:
    case ReadKind.READ_GET_EACH:
    case ReadKind.READ_MULTI_GET:
      return isUnsetOrIn(readable, read.key) && read.keys.every((key) => hasKey(readable, key));
    case ReadKind.READ_SCAN:
    case ReadKind.READ_REVERSE_SCAN:
    case ReadKind.READ_SCAN_SEQUENCES:
    case ReadKind.READ_SCAN_LOCKS:
    case ReadKind.READ_USAGE:
    case ReadKind.READ_SCAN_HISTORY:
    case ReadKind.READ_CHANGES:
      return hasRange(readable, read);
    case ReadKind.READ_POLICY:
      // A policy names keys of its whole prefix.
      return hasRange(readable, read) && (read.policyId === "" || hasKey(readable, Buffer.from(read.policyId)));
    case ReadKind.READ_SNAPSHOT:
      // It returns no keys. Pins belong to their user, and each part of a cut is checked as a read.
      return true;
    default:
      return false;
  }
}

/**
 * For a key that the kind ignores. A routing error still names that key's region, so a user could search for a hidden
 * boundary with it.
 */
function isUnsetOrIn(spans: readonly KeyRange[], key: Uint8Array): boolean {
  return key.length === 0 || hasKey(spans, key);
}

function hasKey(spans: readonly KeyRange[], key: Uint8Array): boolean {
  const text = toLatin1(key);
  return spans.some(({ start, end }) => isInRange(text, start, end));
}

function hasRange(spans: readonly KeyRange[], { key, endKey }: Pick<Read, "key" | "endKey">): boolean {
  const [from, to] = [toLatin1(key), toLatin1(endKey)];
  return spans.some(({ start, end }) => isInRange(from, start, end) && (end === "" || (to !== "" && to <= end)));
}

function spansOf(grants: readonly Grant[]): readonly KeyRange[] {
  const prefixes = grants.map(({ prefix }) => toLatin1(Buffer.from(prefix)));
  return new RangeSet(prefixes.map(prefixRange)).ranges;
}
