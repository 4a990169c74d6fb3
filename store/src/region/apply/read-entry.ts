/** Decodes a committed entry into its commands. */
import {
  VERSION_ROWS_LEVEL,
  rulesAt,
  decodeLoggedCommand,
  type Command,
  type Origin,
  type ProcedureCode,
} from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import type { Epoch } from "../../format/descriptor.js";
import { decodeEntry } from "../../format/entry.js";
import { keyOutOfRange } from "../commands/command-range.js";
import type { Region } from "../region.js";
import type { PendingCommand, ProposedEntry } from "../reply-sink.js";

/** One command of an entry. `pending` is set if the command was proposed on this store. */
export interface EntryCommand {
  /** The entry's level, not the store's: replicas learn of a new level at different times and would diverge. */
  readonly featureLevel: number;
  /** The procedures' code comes from the entry too, because stores may have different ones installed. */
  readonly procedures: readonly ProcedureCode[];
  /** Null in entries of releases before 0.6.0. */
  readonly origin: Origin | null;
  readonly command: Command;
  readonly user: number;
  readonly pending: PendingCommand | undefined;
  /** A key that the region does not own: the command is refused, and leaves nothing behind. */
  readonly outOfRangeKey: Uint8Array | undefined;
}

/** A decoded entry. The proposer takes it from memory, and other replicas decode the log. */
interface ReadEntry {
  readonly epoch: Epoch;
  readonly timestamp: number;
  readonly entryCommands: readonly EntryCommand[];
}

export function readEntry(region: Region, entry: CommittedEntry, proposed: ProposedEntry | undefined): ReadEntry {
  const { context, descriptor } = region;
  // A new leader can propose at level 14 until its own raise is durable. History of level 15 cannot take such a write.
  const minLevel = region.historyClock === undefined ? 0 : VERSION_ROWS_LEVEL;
  const toEntryCommand = (
    { featureLevel, procedures, origin }: Pick<EntryCommand, "featureLevel" | "procedures" | "origin">,
    command: Command,
    user: number,
    pending?: PendingCommand,
  ): EntryCommand => ({
    user,
    featureLevel: Math.max(featureLevel, minLevel),
    procedures,
    origin,
    command,
    pending,
    outOfRangeKey: rulesAt(featureLevel).checksKeys ? keyOutOfRange(command, descriptor) : undefined,
  });
  if (proposed !== undefined) {
    const { timestamp, epoch, pending } = proposed;
    return {
      timestamp,
      epoch,
      entryCommands: pending.map((one) => toEntryCommand(proposed, one.command, one.user ?? 0, one)),
    };
  }
  const payload = decodeEntry(entry.data, entry.index);
  const { timestamp, version, confVer, featureLevel, commands, user } = payload;
  if (featureLevel > context.featureLevel) context.onFeatureLevel(featureLevel);
  const entryCommands = commands.map((bytes) =>
    toEntryCommand(payload, decodeLoggedCommand(bytes, featureLevel), user),
  );
  return { timestamp, epoch: { version, confVer }, entryCommands };
}
