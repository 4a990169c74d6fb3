/**
 * Applies committed entries: the only place where a region's replicated state changes by commands. Each kind of entry
 * reads what it needs and returns an outcome, which `finishEntry` makes take effect.
 *
 * Every replica must reach the same state, also when it replays its log after a crash. An outcome therefore depends
 * only on the entry and the region's replicated state: the time and the feature level come from the entry, and its
 * epoch is checked again here. The local clock decides only when apply yields.
 */
import { LONG_STEP_BYTES, RheaError } from "@rhea/common";
import { CommandKind, callsIn, isPackOfPuts, type Command } from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import { SLICE_MS, nextTurn } from "../../base/time-slices.js";
import { touchedKeys } from "../commands/command-range.js";
import { isKeyspaceCommand, needsOwnEntry, passesFence } from "../commands/table.js";
import { epochError, fencedError, frozenError } from "../epoch-errors.js";
import { advanceHistoryTime } from "../history/entry-time.js";
import { ENTRY_KEYS } from "../proposals.js";
import type { Region } from "../region.js";
import { ProposedEntry } from "../reply-sink.js";
import { checksRanges } from "../transactions/range-checks.js";
import { NO_CHANGE, abandon, finishEntry, gone, type Outcome } from "./outcome.js";
import { readEntry } from "./read-entry.js";
import { prepareStandalone } from "./standalone.js";
import { prepareUserCommands } from "./user-commands.js";

/**
 * Applies entries in order. Returns a promise if an entry is slow or the time slice is used up; later entries wait for
 * it. If apply stops early (an error, or the peer was destroyed), local proposers of the remaining entries get an
 * unknown outcome, because other replicas may apply them.
 */
export function applyEntries(region: Region, entries: readonly CommittedEntry[], from = 0): void | Promise<void> {
  const { clock, scheduler } = region.context.env;
  const untilMs = clock.monotonicMs() + SLICE_MS;
  for (let i = from; i < entries.length; i++) {
    const entry = entries[i];
    if (entry === undefined) break;
    if (region.state === "destroyed") {
      abandon(entries.slice(i), gone(region));
      break;
    }
    const fail = (error: unknown): never => {
      abandon(entries.slice(i), RheaError.from(error));
      throw error;
    };
    let done: Promise<void> | undefined;
    try {
      if (region.fault !== undefined) throw region.fault;
      done = applyEntry(region, entry) ?? undefined;
    } catch (error) {
      fail(error);
    }
    if (i + 1 < entries.length && clock.monotonicMs() > untilMs) done ??= nextTurn(scheduler);
    if (done !== undefined) return done.then(() => applyEntries(region, entries, i + 1), fail);
  }
}

function applyEntry(region: Region, entry: CommittedEntry): void | Promise<void> {
  const finish = (outcome: Outcome | Promise<Outcome>): void | Promise<void> =>
    outcome instanceof Promise ? outcome.then(finish) : finishEntry(region, entry, outcome);
  if (entry.data.length === 0) return finish(NO_CHANGE);
  const proposed = entry.context instanceof ProposedEntry ? entry.context : undefined;
  const { epoch, timestamp, entryCommands } = readEntry(region, entry, proposed);
  if (proposed !== undefined) region.proposals.settle(proposed, true);
  const [first] = entryCommands;
  // A frozen merge source must not change, not even its clock: its replicas are at different applied indexes when the
  // merge commits.
  if (!region.isFrozen) {
    const advance = advanceHistoryTime(region, timestamp, entryCommands);
    region.beginEntry(timestamp, proposed !== undefined, first?.featureLevel, advance);
  } else if (first?.command.kind !== CommandKind.CMD_MERGE_ROLLBACK)
    return finish({ respond: () => proposed?.fail(frozenError(region)) });
  if (region.isFenced && !entryCommands.every(({ command }) => passesFence(command)))
    return finish({ respond: () => proposed?.fail(fencedError()) });
  region.context.onApplied(entryCommands.reduce((sum, { command }) => sum + callsIn(command), 0));
  const isCurrent = epoch.version === region.descriptor.epoch.version;
  if (first !== undefined && isKeyspaceCommand(first.command) && isCurrent)
    return region.context.keyspaces.apply(region, entry, entryCommands);
  if (
    first !== undefined &&
    (needsOwnEntry(first.command) || (entryCommands.length === 1 && takesLong(entry, first.command)))
  )
    return finish(prepareStandalone(region, entry, epoch, first));
  if (isCurrent) return finish(prepareUserCommands(region, entry, entryCommands));
  return finish({
    respond: () => {
      for (const { command, pending } of entryCommands)
        pending?.sink.error(pending.id, epochError(region, epoch, touchedKeys(command)));
    },
  });
}

function takesLong({ data }: CommittedEntry, command: Command): boolean {
  if (isPackOfPuts(command)) return false;
  return command.entries.length > ENTRY_KEYS || data.length > LONG_STEP_BYTES || checksRanges(command);
}
