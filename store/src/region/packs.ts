/** Turns a pending pack into its calls, wherever they could fare differently. Each is then answered on its own. */
import { RheaError } from "@rhea/common";
import { Command, getsOf, idInPack, putsOf, toBytes } from "@rhea/proto";
import { checkCommand } from "./commands/table.js";
import type { PendingCommand, PendingRead } from "./reply-sink.js";

/** These refusals concern a pack as such. Any other may concern only some of its puts. */
export const isMalformed = ({ code }: RheaError): boolean => code === "INVALID_ARGUMENT" || code === "BATCH_TOO_LARGE";

/** A malformed pack must not be unpacked, which would drop the fields that make it so. */
export function isWellFormedPack(pack: Command): boolean {
  try {
    checkCommand(pack, 0);
    return true;
  } catch (error) {
    return !isMalformed(RheaError.from(error));
  }
}

export function unpackPuts(pack: PendingCommand): PendingCommand[] {
  pack.sink.unpack?.(pack.id, pack.command.entries.length);
  return putsOf(pack.command).map((command, at) => ({
    ...pack,
    id: idInPack(pack.id, at),
    command,
    bytes: toBytes(Command, command),
  }));
}

export function unpackGets(pack: PendingRead): PendingRead[] {
  pack.sink.unpack?.(pack.id, pack.read.keys.length);
  return getsOf(pack.read).map((read, at) => ({ ...pack, id: idInPack(pack.id, at), read }));
}
