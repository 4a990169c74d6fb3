/**
 * Holds one replica's requests while intents or read locks block them. Most last milliseconds, much less than a
 * client's backoff. Read locks and writes go in the order of their arrival, so neither starves the other.
 */
import { RheaError, type Environment, type TimerHandle } from "@rhea/common";
import { ReadLock } from "../snapshot-reads/read-lock.js";
import { valueKeysOf } from "../snapshot-reads/recent-writes.js";
import type { PendingCommand, ReplySink } from "../reply-sink.js";
import { areInConflict, commandAccess, isBlocked, type Access, type IntentState } from "./conflicts.js";

/** After this long a request fails with SERVER_BUSY, and its sender retries. */
const MAX_WAIT_MS = 500;
/**
 * How many prepares or commits of one key are retried at once. Only one can win, so retrying all would take quadratic work, while
 * retrying one would spend a raft round on each failed check.
 */
const MAX_CONTENDERS = 8;

interface Replica extends IntentState {
  readonly regionId: number;
  readonly revision: number;
  readonly proposals: { unapplied(): PendingCommand[] };
  readonly context: IntentState["context"] & { readonly env: Pick<Environment, "clock" | "scheduler"> };
}

interface Request {
  readonly id: number;
  readonly sink: ReplySink;
}

interface Waiter {
  readonly arrival: number;
  readonly access: Access;
  readonly retry: () => void;
  readonly timeout: TimerHandle;
}

/** A request that is blocked again keeps its first deadline, and its place among the read locks. */
const firstWaits = new WeakMap<Request, { readonly deadlineMs: number; readonly arrival: number }>();

/** The first key that a step will block for others if it succeeds. */
function contendedKey({ keys, sharedKeys, preparing, recordKey }: Access): string | undefined {
  return preparing === undefined ? recordKey : [...keys].find((key) => sharedKeys?.has(key) !== true);
}

export class IntentWaitQueue {
  readonly #replica: Replica;
  /** In arrival order. */
  readonly #waiters = new Set<Waiter>();
  /** Granted or not, each with its place in the order of arrival. */
  readonly #readLocks = new Map<ReadLock, number>();
  #arrivals = 0;
  #isWakeScheduled = false;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  get mayBlockWrites(): boolean {
    return this.#readLocks.size > 0 || !this.#replica.intents.isEmpty;
  }

  /** Makes later writes to the keys wait, until {@link IntentWaitQueue.unlock}. */
  lock(access: Access, isTry: boolean): ReadLock {
    const lock = new ReadLock(access, isTry);
    this.#readLocks.set(lock, ++this.#arrivals);
    this.wake();
    return lock;
  }

  unlock(lock: ReadLock): void {
    lock.settle(false);
    if (this.#readLocks.delete(lock)) this.wake();
  }

  /** Takes the rows of the region's present revision. */
  onWrite(rows: readonly { readonly key: string }[]): void {
    if (this.#readLocks.size === 0) return;
    const keys = valueKeysOf(rows);
    for (const lock of this.#readLocks.keys()) lock.onWrite(this.#replica.revision, keys);
  }

  /** Called when proposals have reached apply, or were dropped. */
  onSettled(): void {
    if (this.#readLocks.size > 0) this.wake();
  }

  /** Queues the request if it has to wait, and returns whether it does. It is then either retried or answered with an error. */
  holds(request: Request, access: Access, retry: () => void): boolean {
    const first = firstWaits.get(request);
    const arrival = first?.arrival ?? ++this.#arrivals;
    if (!this.#isLocked(access, arrival) && (first !== undefined || !this.#isBehindWaiter(access))) return false;
    const { clock, scheduler } = this.#replica.context.env;
    const nowMs = clock.monotonicMs();
    const deadlineMs = first?.deadlineMs ?? nowMs + MAX_WAIT_MS;
    firstWaits.set(request, { deadlineMs, arrival });
    const timeout = scheduler.setTimer(Math.max(0, deadlineMs - nowMs), () => {
      this.#waiters.delete(waiter);
      const { regionId } = this.#replica;
      const message = `region ${regionId}: a key is locked by an unfinished transaction; retry`;
      request.sink.error(request.id, new RheaError("SERVER_BUSY", message, { details: { regionId } }));
      this.wake();
    });
    const waiter = { arrival, access, retry, timeout };
    this.#waiters.add(waiter);
    return true;
  }

  /** Retries the requests that are no longer blocked, once the current entry has been applied. */
  wake(): void {
    if (this.#waiters.size + this.#readLocks.size === 0 || this.#isWakeScheduled) return;
    this.#isWakeScheduled = true;
    void Promise.resolve().then(() => {
      this.#isWakeScheduled = false;
      const contenders = new Map<string, number>();
      for (const waiter of [...this.#waiters]) {
        if (this.#isLocked(waiter.access, waiter.arrival) || this.#isBehindWaiter(waiter.access)) continue;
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
      this.#grantReadLocks();
    });
  }

  #isLocked(access: Access, arrival: number): boolean {
    if (isBlocked(this.#replica, access)) return true;
    if (access.isRead) return false;
    for (const [lock, lockArrival] of this.#readLocks)
      if (lockArrival < arrival && areInConflict(lock.access, access)) return true;
    return false;
  }

  #grantReadLocks(): void {
    const { proposals, revision } = this.#replica;
    let unapplied: Access[] | undefined;
    for (const [lock, arrival] of this.#readLocks) {
      if (lock.revision !== undefined) continue;
      const conflicts = (other: Access): boolean => areInConflict(lock.access, other);
      const isAhead = (waiter: Waiter): boolean => waiter.arrival < arrival && conflicts(waiter.access);
      if (isBlocked(this.#replica, lock.access) || [...this.#waiters].some(isAhead)) {
        if (lock.isTry) this.unlock(lock);
        continue;
      }
      // A proposal waits for no lock, so even a try may wait for it.
      unapplied ??= proposals.unapplied().map(({ command }) => commandAccess(command));
      if (unapplied.some(conflicts)) continue;
      lock.revision = revision;
      lock.settle(true);
    }
  }

  /** A prepare queues behind earlier waiters for its keys. Otherwise overlapping transactions could starve a scan. */
  #isBehindWaiter(access: Access): boolean {
    if (access.preparing === undefined) return false;
    for (const earlier of this.#waiters) {
      if (earlier.access === access) break;
      if (areInConflict(earlier.access, access)) return true;
    }
    return false;
  }
}
