/**
 * Which writes a region's leader still proposes for a user that is over its quota: those that store nothing more. It
 * compares with the applied rows, so a write that is still in the log may make it accept a value as long as that one
 * has replaced.
 */
import { RheaError, prefixedLatin1, toLatin1 } from "@rhea/common";
import { CommandKind, LIMITS, type Command } from "@rhea/proto";
import { DATA, LOCKS } from "../format/keys.js";
import { expiryOf, valueIn } from "../format/value-envelope.js";
import { owns } from "./commands/command-range.js";
import { keepsHistory } from "./history/versions.js";
import { isPut, operationsOf } from "./transactions/operations.js";
import type { RegionView } from "./view.js";

/** The values that a command puts. Undefined if it may store more than them, or is a pack, whose puts fare alone. */
function putsOf(command: Command): readonly Pick<Command, "key" | "value">[] | undefined {
  const { kind } = command;
  if (kind === CommandKind.CMD_PUT_LIST) return command.entries;
  if (SINGLE_PUTS.has(kind)) return [command];
  return TRANSACTIONS.has(kind) ? operationsOf(command).filter(isPut) : undefined;
}

const SINGLE_PUTS: ReadonlySet<CommandKind> = new Set([
  CommandKind.CMD_PUT,
  CommandKind.CMD_GET_AND_PUT,
  CommandKind.CMD_COMPARE_AND_PUT,
]);
const TRANSACTIONS: ReadonlySet<CommandKind> = new Set([
  CommandKind.CMD_TRANSACTION,
  CommandKind.CMD_COMPARE_AND_PUT_ALL,
  CommandKind.CMD_COMPARE_AND_WRITE_ALL,
]);

/**
 * Whether each put replaces a value that is at least as long, and that no history keeps. Other regions check theirs
 * when they prepare them.
 */
function replacesLongerValues({ context, descriptor, time, policies }: RegionView, command: Command): boolean {
  const puts = putsOf(command);
  if (puts === undefined) return false;
  const own = puts.filter(({ key }) => owns(descriptor, key));
  const freed = new Map<string, number>();
  let freedBytes = 0;
  for (const { key, value } of own) {
    if (policies.at(toLatin1(key)).some(keepsHistory)) return false;
    const name = prefixedLatin1(DATA, key);
    const row = context.overlay.get(name);
    if (row === undefined || expiryOf(row) <= time.now()) return false;
    const spareBytes = valueIn(row).length - (value?.length ?? 0);
    if (spareBytes < 0) return false;
    freedBytes += spareBytes - (freed.get(name) ?? 0);
    freed.set(name, spareBytes);
    // This bounds the reads: the rest of the command cannot take back as much.
    if (freedBytes > LIMITS.commandBytes) break;
  }
  return true;
}

/** `error`, unless the command stores nothing more. A request for a lock that has a row adds none. */
export function refusalOverQuota(region: RegionView, command: Command, error: RheaError): RheaError | undefined {
  try {
    const passes =
      command.kind === CommandKind.CMD_LOCK
        ? region.context.overlay.get(prefixedLatin1(LOCKS, command.key)) !== undefined
        : replacesLongerValues(region, command);
    return passes ? undefined : error;
  } catch (readError) {
    return RheaError.from(readError);
  }
}
