/** Holds one replica's requests while intents block them. Most intents last milliseconds, much less than a client's backoff. */
import { RheaError, type Environment, type TimerHandle } from "@rhea/common";
import type { ReplySink } from "../reply-sink.js";
import { isBlocked, touchesAny, type Access } from "./conflicts.js";
import type { IntentIndex } from "./intent-index.js";

/** After this long a request fails with SERVER_BUSY, and its sender retries. */
const MAX_WAIT_MS = 500;
/**
 * How many prepares or commits of one key are retried at once. Only one can win, so retrying all would take quadratic work, while
 * retrying one would spend a raft round on each failed check.
 */
const MAX_CONTENDERS = 8;

interface Replica {
  readonly regionId: number;
  readonly intents: IntentIndex;
  readonly context: { readonly env: Pick<Environment, "clock" | "scheduler"> };
}

interface Request {
  readonly id: number;
  readonly sink: ReplySink;
}

interface Waiter {
  readonly access: Access;
  readonly retry: () => void;
  readonly timeout: TimerHandle;
}

/** A request that is blocked again keeps its first deadline. */
const deadlines = new WeakMap<Request, number>();

/** The first key that a step will block for others if it succeeds. */
function contendedKey({ keys: [first], preparing, recordKey }: Access): string | undefined {
  return preparing === undefined ? recordKey : first;
}

export class IntentWaitQueue {
  readonly #replica: Replica;
  /** In arrival order. */
  readonly #waiters = new Set<Waiter>();
  #isWakeScheduled = false;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Queues the request if it has to wait, and returns whether it does. It is then either retried or answered with an error. */
  holds(request: Request, access: Access, retry: () => void): boolean {
    const isRetry = deadlines.has(request);
    if (!isBlocked(this.#replica.intents, access) && (isRetry || !this.#isBehindWaiter(access))) return false;
    const { clock, scheduler } = this.#replica.context.env;
    const nowMs = clock.monotonicMs();
    const deadlineMs = deadlines.get(request) ?? nowMs + MAX_WAIT_MS;
    deadlines.set(request, deadlineMs);
    const timeout = scheduler.setTimer(Math.max(0, deadlineMs - nowMs), () => {
      this.#waiters.delete(waiter);
      const { regionId } = this.#replica;
      const message = `region ${regionId}: a key is locked by an unfinished transaction; retry`;
      request.sink.error(request.id, new RheaError("SERVER_BUSY", message, { details: { regionId } }));
      this.wake();
    });
    const waiter = { access, retry, timeout };
    this.#waiters.add(waiter);
    return true;
  }

  /** Retries the requests that are no longer blocked, once the current entry has been applied. */
  wake(): void {
    if (this.#waiters.size === 0 || this.#isWakeScheduled) return;
    this.#isWakeScheduled = true;
    void Promise.resolve().then(() => {
      this.#isWakeScheduled = false;
      const contenders = new Map<string, number>();
      for (const waiter of [...this.#waiters]) {
        if (isBlocked(this.#replica.intents, waiter.access) || this.#isBehindWaiter(waiter.access)) continue;
        const key = contendedKey(waiter.access);
        if (key !== undefined) {
          const count = contenders.get(key) ?? 0;
          if (count === MAX_CONTENDERS) continue;
          contenders.set(key, count + 1);
        }
        this.#waiters.delete(waiter);
        waiter.timeout.cancel();
        waiter.retry();
      }
    });
  }

  /** A prepare queues behind earlier waiters for its keys. Otherwise overlapping transactions could starve a scan. */
  #isBehindWaiter(access: Access): boolean {
    if (access.preparing === undefined) return false;
    for (const earlier of this.#waiters) {
      if (earlier.access === access) break;
      if (touchesAny(earlier.access, access.keys)) return true;
    }
    return false;
  }
}
