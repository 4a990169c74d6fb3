/**
 * Which writes a region's leader still proposes for a user that is over its quota: those that store nothing more. It
 * compares with the applied rows, so a write that is still in the log may make it accept a value as long as that one
 * has replaced.
 */
import { RheaError, prefixedLatin1, toLatin1 } from "@rhea/common";
import { LIMITS, type Command } from "@rhea/proto";
import { DATA, LOCKS } from "../format/keys.js";
import { expiryOf, valueIn } from "../format/value-envelope.js";
import { owns } from "./commands/command-range.js";
import { writesOf } from "./commands/table.js";
import { mayStore } from "./commands/writes.js";
import { keepsHistory } from "./history/versions.js";
import type { RegionView } from "./view.js";

/**
 * Whether each put replaces a value that is at least as long, and that no history keeps, and each lock has a row
 * already. Other regions check their keys when they prepare them.
 */
function storesNothingMore({ context, descriptor, time, policies }: RegionView, command: Command): boolean {
  const writes = writesOf(command).filter(mayStore);
  if (writes.some(({ kind }) => kind !== "put" && kind !== "lock")) return false;
  const freed = new Map<string, number>();
  let freedBytes = 0;
  for (const write of writes.filter(({ key }) => owns(descriptor, key))) {
    const name = prefixedLatin1(write.kind === "put" ? DATA : LOCKS, write.key);
    const row = context.overlay.get(name);
    if (row === undefined) return false;
    if (write.kind !== "put") continue;
    if (expiryOf(row) <= time.now() || policies.at(toLatin1(write.key)).some(keepsHistory)) return false;
    const spareBytes = valueIn(row).length - write.value.length;
    if (spareBytes < 0) return false;
    freedBytes += spareBytes - (freed.get(name) ?? 0);
    freed.set(name, spareBytes);
    // This bounds the reads: the rest of the command cannot take back as much.
    if (freedBytes > LIMITS.commandBytes) break;
  }
  return true;
}

/** `error`, unless the command stores nothing more. */
export function refusalOverQuota(region: RegionView, command: Command, error: RheaError): RheaError | undefined {
  try {
    return storesNothingMore(region, command) ? undefined : error;
  } catch (readError) {
    return RheaError.from(readError);
  }
}
