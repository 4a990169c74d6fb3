/** Admits one call at a time to a `Lock` that several tasks share, in order of arrival. It sends nothing. */
import { RheaError, type Scheduler } from "@rhea/common";

/** Node fires a longer timer at once. A wait of over 24 days has no limit. */
const MAX_TIMER_MS = 2 ** 31 - 1;

export class LocalMutex {
  readonly #scheduler: Scheduler;
  /** Invariant: empty unless the mutex is taken. */
  readonly #waiters = new Set<(outcome: boolean | RheaError) => void>();
  #isTaken = false;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  get hasWaiters(): boolean {
    return this.#waiters.size > 0;
  }

  tryTake(): boolean {
    if (this.#isTaken) return false;
    this.#isTaken = true;
    return true;
  }

  /** Call it after `tryTake` has failed. False after `waitMs`, which may be Infinity. Rejects with CANCELLED. */
  wait(waitMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const settle = (outcome: boolean | RheaError): void => {
        this.#waiters.delete(settle);
        timer?.cancel();
        signal?.removeEventListener("abort", cancel);
        if (typeof outcome === "boolean") resolve(outcome);
        else reject(outcome);
      };
      const cancel = (): void =>
        settle(new RheaError("CANCELLED", "cancelled by the caller", { cause: signal?.reason }));
      const timer = waitMs > MAX_TIMER_MS ? undefined : this.#scheduler.setTimer(waitMs, () => settle(false));
      signal?.addEventListener("abort", cancel);
      this.#waiters.add(settle);
    });
  }

  /** Passes the mutex to the longest waiter, or frees it. */
  release(): void {
    const [next] = this.#waiters;
    this.#isTaken = next !== undefined;
    next?.(true);
  }

  rejectWaiters(error: RheaError): void {
    for (const settle of this.#waiters) settle(error);
  }
}
