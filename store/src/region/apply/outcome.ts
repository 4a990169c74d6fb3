/** Every kind of entry ends in an {@link Outcome}, and {@link finishEntry} makes it take effect. */
import { RheaError } from "@rhea/common";
import type { CommittedEntry } from "@rhea/raft";
import type { Region } from "../region.js";
import type { ReplicatedState } from "../replicated-state.js";
import { ProposedEntry, type PendingCommand } from "../reply-sink.js";

/** Writes an entry's rows and changes the replicated state, without yielding. */
export type StateChange = (state: ReplicatedState) => void;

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
  const details = { ...cause.details, maybeApplied: true };
  const error = new RheaError(cause.code, cause.message, { cause, details });
  for (const { context } of entries) if (context instanceof ProposedEntry) context.fail(error);
}
