/** Every kind of entry ends in an {@link Outcome}, and {@link finishEntry} makes it take effect. */
import { RheaError } from "@rhea/common";
import { Command, toBytes, type CommandInit } from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import type { Region } from "../region.js";
import type { ReplicatedState } from "../replicated-state.js";
import { ProposedEntry, type PendingCommand, type ReplySink } from "../reply-sink.js";

/** Writes an entry's rows and changes the replicated state, without yielding. */
export type StateChange = (state: ReplicatedState) => void;

/**
 * The first part of a command that would hold its region for too long. `rest`: the fields that describe what is left.
 */
interface Unfinished {
  readonly change: StateChange;
  readonly rest: CommandInit;
}

/** A refusal, a change that finishes a command, or one that begins it. */
export type Prepared = RheaError | StateChange | Unfinished;

/** What an entry does, once all that it needs has been read. */
export interface Outcome {
  readonly change?: StateChange;
  /**
   * Runs when the entry counts as applied. The next entry waits for a promise. A batch of users' commands instead
   * answers each within `change`, which saves collecting the results.
   */
  readonly respond?: () => void | Promise<void>;
  /** For a change that depends on another region. It runs in the step in which this returns undefined. */
  readonly whenReady?: () => Promise<unknown> | undefined;
}

/** Where an entry stands in the log, and its proposal if this store made it. */
type EntryPosition = Pick<CommittedEntry, "index" | "term"> & { readonly context?: unknown };

export const NO_CHANGE: Outcome = {};

/** The outcome of an entry whose only command is refused. */
export function refused(pending: PendingCommand | undefined, error: RheaError): Outcome {
  return { respond: () => pending?.sink.error(pending.id, error) };
}

/**
 * The proposer submits the rest behind the commands that have arrived meanwhile. No session records a part, so if the
 * proposer fails, the client's retry repeats the whole command.
 */
export function continued(region: Region, pending: PendingCommand | undefined, { change, rest }: Unfinished): Outcome {
  const respond = (): void => {
    if (pending === undefined) return;
    const bytes = toBytes(Command, { ...pending.command, ...rest });
    const sink: ReplySink = {
      command: (id, result) => pending.sink.command(id, result),
      read: () => undefined,
      error: (id, cause) => pending.sink.error(id, maybeApplied(cause)),
      onValuesRead: (count) => pending.sink.onValuesRead?.(count),
    };
    region.proposals.submit({ ...pending, sink, bytes, command: Command.decode(bytes) }, region.descriptor.epoch);
  };
  return { change, respond };
}

function maybeApplied(cause: RheaError): RheaError {
  if (cause.details.maybeApplied === true) return cause;
  return new RheaError(cause.code, cause.message, { cause, details: { ...cause.details, maybeApplied: true } });
}

/**
 * Writes the rows, advances the applied index and responds. It does so in one synchronous step, so that readers and
 * engine batches see both the rows and the index, or neither.
 */
export function finishEntry(region: Region, entry: EntryPosition, outcome: Outcome): void | Promise<void> {
  if (region.state === "destroyed") {
    abandon([entry], gone(region));
    return;
  }
  const waiting = outcome.whenReady?.();
  if (waiting !== undefined) return waiting.then(() => finishEntry(region, entry, outcome));
  region.advance(entry, outcome.change);
  const responding = outcome.respond?.();
  return responding instanceof Promise ? responding : undefined;
}

export function gone({ regionId, context }: Region): RheaError {
  return new RheaError("REGION_NOT_FOUND", `region ${regionId} left store ${context.storeId}`, {
    details: { regionId },
  });
}

/** Gives the entries' local proposers an unknown outcome, because other replicas may apply them. */
export function abandon(entries: readonly EntryPosition[], cause: RheaError): void {
  const error = maybeApplied(cause);
  for (const { context } of entries) if (context instanceof ProposedEntry) context.fail(error);
}
