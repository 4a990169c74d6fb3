/**
 * Determines which keys a command touches and whether they are inside a region's range. Pure, so all replicas agree.
 * Apply rejects commands by `keyOutOfRange`, so changing its result needs a feature level.
 */
import { toLatin1, type KeyRange } from "@rhea/common";
import { highestKeyOf, isRangeCheck, type Command } from "@rhea/proto";
import { ruleOf } from "./table.js";
import { localEntries } from "../transactions/operations.js";

/**
 * Returns a key of the command that is outside the range, if any. For deleteRange both bounds count; `planSplit`
 * validates splits. Runs twice per command, so it allocates no strings.
 */
export function keyOutOfRange(command: Command, range: KeyRange): Uint8Array | undefined {
  switch (ruleOf(command).keys) {
    case "key":
      return owns(range, command.key) ? undefined : command.key;
    case "entries":
      for (const entry of localEntries(command)) {
        if (!owns(range, entry.key)) return entry.key;
        // A step checks only its region's part of a range.
        if (isRangeCheck(entry) && command.txn === null && !endsWithin(range, entry.value)) return highestKeyOf(entry);
      }
      return undefined;
    case "range":
      return boundOutOfRange(command, range);
    case "none":
      return undefined;
  }
}

/** The bound of [key, endKey) that lies outside of the range, if one does. */
export function boundOutOfRange(
  { key, endKey }: Pick<Command, "key" | "endKey">,
  range: KeyRange,
): Uint8Array | undefined {
  if (!owns(range, key)) return key;
  return endsWithin(range, endKey) ? undefined : endKey;
}

/** The keys of a command, Latin-1: for an error to name the regions that have them now. */
export function touchedKeys(command: Command): string[] {
  const { entries } = command;
  return entries.length > 0 ? entries.map((entry) => toLatin1(highestKeyOf(entry))) : [toLatin1(command.key)];
}

/** Whether the key lies in the range. */
export function owns({ start, end }: KeyRange, key: Uint8Array): boolean {
  return (start === "" || compare(key, start) >= 0) && (end === "" || compare(key, end) < 0);
}

/** Whether a range that ends before `endKey` (empty: at the end of the keyspace) ends in this one. */
function endsWithin({ end }: KeyRange, endKey: Uint8Array): boolean {
  return end === "" || (endKey.length > 0 && compare(endKey, end) <= 0);
}

/** Orders bytes and a Latin-1 string, as both stand for a key. */
function compare(key: Uint8Array, bound: string): number {
  const shared = Math.min(key.length, bound.length);
  for (let i = 0; i < shared; i++) {
    const difference = (key[i] ?? 0) - bound.charCodeAt(i);
    if (difference !== 0) return difference;
  }
  return key.length - bound.length;
}
