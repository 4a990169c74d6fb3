/**
 * Reads that wait for a lock of one region, at its leader. An answer is only a hint that asking is worth it: the lock command decides. Nothing
 * here is replicated.
 */
import type { Clock, Scheduler, TimerHandle } from "@rhea/common";
import { LIMITS, LOCK_LIMITS, type LockWait } from "@rhea/proto";
import { expiryOf } from "../format/value-envelope.js";
import type { ParkedRead, ReplySink } from "./reply-sink.js";

/** One who is woken may have given up, or died. If the lock is still free after so long, twice as many are woken. */
const GRACE_MS = 50;
const FREE = { exists: false } as const;
const ASK_AGAIN = { exists: true } as const;

/** What the waits need of their region. */
interface Owner {
  readonly context: { readonly env: { readonly clock: Clock; readonly scheduler: Scheduler } };
  readonly time: { now(): number };
}

interface Waiter {
  /** When its caller began to wait, over all its reads; monotonic ms. */
  readonly sinceMs: number;
  readonly answer: ParkedRead["answer"];
  readonly timer: TimerHandle;
}

/** Those who wait for one lock. Invariant: there is at least one, and the timer runs. */
interface Line {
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
  readonly #region: Owner;
  /** By engine key; undefined while nobody waits, which is all that a write has to look at then. */
  #lines: Map<string, Line> | undefined;

  constructor(region: Owner) {
    this.#region = region;
  }

  /** Keeps back the answer to read `id` for the lock under an engine key, which is held until region time `freeAt`. Throws SERVER_BUSY. */
  add(key: string, freeAt: number, { waitMs, waitedMs }: LockWait, id: number, sink: ReplySink): void {
    if (sink.park === undefined) {
      sink.read(id, ASK_AGAIN);
      return;
    }
    const { clock, scheduler } = this.#region.context.env;
    const line = this.#lines?.get(key) ?? { key, waiters: [], freeAt, burst: 1, timer: undefined };
    const leave = (): void => {
      waiter.timer.cancel();
      line.waiters.splice(line.waiters.indexOf(waiter), 1);
      if (line.waiters.length === 0) this.#end(line);
    };
    const { answer } = sink.park(id, LIMITS.keyBytes, leave);
    const timer = scheduler.setTimer(Math.min(waitMs, LOCK_LIMITS.waitMs), () => {
      leave();
      answer(ASK_AGAIN);
    });
    const waiter: Waiter = { sinceMs: clock.monotonicMs() - waitedMs, answer, timer };
    line.waiters.splice(line.waiters.findLastIndex(({ sinceMs }) => sinceMs <= waiter.sinceMs) + 1, 0, waiter);
    if (line.waiters.length > 1) return;
    (this.#lines ??= new Map()).set(key, line);
    this.#review(line);
  }

  /** Hears of every row that the region writes or deletes. */
  onWrite(key: string, envelope: Buffer | undefined): void {
    const line = this.#lines?.get(key);
    if (line === undefined) return;
    line.freeAt = envelope === undefined ? 0 : expiryOf(envelope);
    this.#review(line);
  }

  /** Has all ask again: the region has another leader or range, and their next read tells them where to go. */
  dismiss(): void {
    for (const line of [...(this.#lines?.values() ?? [])]) this.#answer(line, Infinity, ASK_AGAIN);
  }

  #review(line: Line): void {
    line.timer?.cancel();
    const leftMs = line.freeAt - this.#region.time.now();
    line.timer = this.#region.context.env.scheduler.setTimer(leftMs > 0 ? leftMs : GRACE_MS, () => this.#review(line));
    const { burst } = line;
    line.burst = leftMs > 0 ? 1 : 2 * burst;
    if (leftMs <= 0) this.#answer(line, burst, FREE);
  }

  #answer(line: Line, count: number, result: typeof FREE | typeof ASK_AGAIN): void {
    const first = line.waiters.splice(0, count);
    if (line.waiters.length === 0) this.#end(line);
    for (const { timer, answer } of first) {
      timer.cancel();
      answer(result);
    }
  }

  #end({ key, timer }: Line): void {
    timer?.cancel();
    this.#lines?.delete(key);
    if (this.#lines?.size === 0) this.#lines = undefined;
  }
}
