/**
 * `transaction`: runs a callback optimistically, and again after each conflict. Writes are buffered until the commit,
 * which checks all reads, so a run that conflicts has written nothing. Any error other than a conflict ends the call,
 * because a failed commit may have been applied. Before a retry, the transaction queues for the contended keys
 * (reservations), so that a slow callback does not always lose to a fast one.
 */
import { backoffMs, fromLatin1, quoteKey, type Rng } from "@rhea/common";
import type { CallContext } from "../calls/call-context.js";
import type { CallOptions } from "../options.js";
import { CallbackRun, type TransactionCallback } from "./callback-run.js";
import { Deadline } from "./deadline.js";
import { ReadSet } from "./read-set.js";
import { Reservations } from "./reservations.js";

/** Further conflicts come from writers that do not queue. The transaction then backs off, and lets younger ones run. */
const RETRIES_WITHOUT_BACKOFF = 4;
const BACKOFF = { firstMs: 2, maxMs: 200 };

/** The client's call for interactive transactions. */
export interface TransactionCalls {
  /**
   * Runs `callback` as one strictly serializable transaction on keys of any regions, and resolves with its result. If a
   * key or range that it read has changed, it runs again; conflicting transactions take turns, oldest first. If it
   * throws, nothing is written and the call rejects with that error. `timeoutMs` and `signal` cover all runs. A commit
   * with an unknown outcome rejects with `details.maybeApplied`, and is not run again.
   */
  transaction<T>(callback: TransactionCallback<T>, options?: CallOptions): Promise<T>;
}

interface Dependencies {
  readonly ctx: CallContext;
  readonly rng: Rng;
  readonly deadline: Deadline;
  readonly reservations: Reservations;
}

async function runUntilCommitted<T>(
  callback: TransactionCallback<T>,
  { ctx, rng, deadline, reservations }: Dependencies,
): Promise<T> {
  let reads = new ReadSet(ctx, deadline);
  let [retries, mostKeysSeen] = [0, 0];
  for (;;) {
    const beganMs = ctx.clock.monotonicMs();
    const run = new CallbackRun(ctx, reads);
    const result = await run.call(callback, deadline);
    const written = reads.affectedBy([...run.writes.keys()]);
    const isWritten = (key: string): boolean => written.has(key);
    let conflict: string | undefined;
    if ("value" in result) {
      // A run that writes a key for which others are queued joins the queue instead of committing. Otherwise the last
      // winner would keep overtaking them.
      if (!reservations.hasExclusive) conflict = reads.reservedKeys.find(isWritten);
      conflict ??= await run.commit(deadline);
      if (conflict === undefined) return result.value;
    } else if (reads.scans.size === 0 && reads.seen.size > mostKeysSeen) {
      // The rows that showed the conflict are consistent, and take the next run at least one read further.
      mostKeysSeen = reads.seen.size;
      reads = reads.next("reuse");
      continue;
    } else conflict = result.conflict;

    deadline.note = `, in retry ${++retries} after a conflict on key ${quoteKey(fromLatin1(conflict))}`;
    const runMs = ctx.clock.monotonicMs() - beganMs;
    const seen = reads.keys();
    const keys = [conflict, ...reservations.keys.filter((key) => seen.includes(key)), ...seen.filter(isWritten)];
    if (retries > RETRIES_WITHOUT_BACKOFF) {
      await reservations.release();
      await deadline.sleep(backoffMs(BACKOFF, retries - RETRIES_WITHOUT_BACKOFF - 1, rng));
    }
    await reservations.acquire(keys, isWritten, runMs, deadline);
    reads = reads.next("refetch");
  }
}

export function createTransactionCalls(ctx: CallContext, rng: Rng): TransactionCalls {
  return {
    async transaction(callback, options) {
      const [deadline, reservations] = [new Deadline(ctx, options), new Reservations(ctx, rng)];
      // The release is awaited, because the caller may close the client next.
      return runUntilCommitted(callback, { ctx, rng, deadline, reservations }).finally(() => reservations.release());
    },
  };
}
