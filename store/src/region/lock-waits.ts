/**
 * The leader's wait queues for a region's locks. Waking a waiter is only a hint to retry; the lock command decides.
 * Nothing here is replicated.
 */
import type { Clock, Scheduler, TimerHandle } from "@rhea/common";
import { LIMITS, LOCK_LIMITS, type LockWait } from "@rhea/proto";
import { expiryOf } from "../format/value-envelope.js";
import { LockWatchers } from "./lock-watchers.js";
import type { ParkedRead, ReplySink } from "./reply-sink.js";

/** A woken waiter may be gone. If the lock is still free after this delay, twice as many are woken. */
const GRACE_MS = 50;
/** A waiter whose poll of at least `minPollMs` has timed out keeps its place for `ms`, in which it polls again. */
const BETWEEN_POLLS = { minPollMs: 1_000, ms: 100 } as const;
const FREE = { exists: false } as const;
const RETRY = { exists: true } as const;

/** What the waits need of their region. */
interface Owner {
  readonly context: { readonly env: { readonly clock: Clock; readonly scheduler: Scheduler } };
  readonly time: { now(): number };
}

interface Waiter {
  /** When its caller began to wait, over all its reads; monotonic ms. */
  readonly sinceMs: number;
  /** Undefined between two polls. */
  respond: ParkedRead["respond"] | undefined;
  timer: TimerHandle;
}

/** The waiters for one lock. Invariant: it is not empty, and the timer runs. */
interface WaitQueue {
  readonly key: string;
  /** The longest waiting first. */
  readonly waiters: Waiter[];
  /** Region time from which the lock is free. */
  freeAt: number;
  /** How many are woken next. */
  burst: number;
  timer: TimerHandle | undefined;
}

export class LockWaits {
  readonly watchers: LockWatchers;
  readonly #region: Owner;
  /** The queues by engine key. Undefined while there are no waiters, which keeps the check on each write cheap. */
  #queues: Map<string, WaitQueue> | undefined;

  constructor(region: Owner) {
    this.#region = region;
    this.watchers = new LockWatchers(region);
  }

  /** Parks read `id` on the lock at an engine key, which is held until region time `freeAt`. Throws SERVER_BUSY. */
  add(key: string, freeAt: number, { waitMs, waitedMs }: LockWait, id: number, sink: ReplySink): void {
    if (sink.park === undefined) {
      sink.read(id, RETRY);
      return;
    }
    const { clock, scheduler } = this.#region.context.env;
    const queue = this.#queues?.get(key) ?? { key, waiters: [], freeAt, burst: 1, timer: undefined };
    const leave = (): void => this.#remove(queue, waiter);
    const { respond } = sink.park(id, LIMITS.keyBytes, leave);
    const timer = scheduler.setTimer(Math.min(waitMs, LOCK_LIMITS.waitMs), () => {
      waiter.respond = undefined;
      if (waitMs < BETWEEN_POLLS.minPollMs) leave();
      else waiter.timer = scheduler.setTimer(BETWEEN_POLLS.ms, leave);
      respond(RETRY);
    });
    const waiter: Waiter = { sinceMs: clock.monotonicMs() - waitedMs, respond, timer };
    queue.waiters.splice(queue.waiters.findLastIndex(({ sinceMs }) => sinceMs <= waiter.sinceMs) + 1, 0, waiter);
    if (queue.waiters.length === 1) {
      (this.#queues ??= new Map()).set(key, queue);
      this.#recheck(queue);
    }
    // Polls name no caller, but those of one caller began to wait at about the same time.
    const kept = queue.waiters.find(
      (other) => other.respond === undefined && Math.abs(other.sinceMs - waiter.sinceMs) <= BETWEEN_POLLS.ms,
    );
    if (kept !== undefined) this.#remove(queue, kept);
  }

  #remove(queue: WaitQueue, waiter: Waiter): void {
    waiter.timer.cancel();
    queue.waiters.splice(queue.waiters.indexOf(waiter), 1);
    if (queue.waiters.length === 0) this.#end(queue);
  }

  /** Called for every row that the region writes or deletes. */
  onWrite(key: string, envelope: Buffer | undefined): void {
    this.watchers.onWrite(key, envelope);
    const queue = this.#queues?.get(key);
    if (queue === undefined) return;
    queue.freeAt = envelope === undefined ? 0 : expiryOf(envelope);
    this.#recheck(queue);
  }

  /** Tells all waiters to retry, after a change of leader or range. */
  wakeAll(): void {
    this.watchers.wakeAll();
    for (const queue of [...(this.#queues?.values() ?? [])]) this.#respond(queue, Infinity, RETRY);
  }

  #recheck(queue: WaitQueue): void {
    queue.timer?.cancel();
    const leftMs = queue.freeAt - this.#region.time.now();
    queue.timer = this.#region.context.env.scheduler.setTimer(leftMs > 0 ? leftMs : GRACE_MS, () =>
      this.#recheck(queue),
    );
    const { burst } = queue;
    queue.burst = leftMs > 0 ? 1 : 2 * burst;
    if (leftMs <= 0) this.#respond(queue, burst, FREE);
  }

  #respond(queue: WaitQueue, count: number, result: typeof FREE | typeof RETRY): void {
    const first = queue.waiters.splice(0, count);
    if (queue.waiters.length === 0) this.#end(queue);
    for (const { timer, respond } of first) {
      timer.cancel();
      respond?.(result);
    }
  }

  #end({ key, timer }: WaitQueue): void {
    timer?.cancel();
    this.#queues?.delete(key);
    if (this.#queues?.size === 0) this.#queues = undefined;
  }
}
