/** A FIFO semaphore that limits how many snapshots a process saves at once. */
export class SaveSemaphore {
  readonly #limit: number;
  /** Negative while retrying callers exceed the limit. */
  #free: number;
  #waiting: (() => void)[] = [];

  constructor(limit: number) {
    this.#limit = limit;
    this.#free = limit;
  }

  /**
   * Takes a slot and returns its release function, to be called once. If none is free, returns undefined and calls
   * `retry` later. A caller that returns after `retry` passes `isRetry` and may exceed the limit up to twofold, so that
   * quicker groups cannot starve a busy one.
   */
  take(retry: () => void, isRetry = false): (() => void) | undefined {
    if (this.#free <= (isRetry ? -this.#limit : 0)) {
      this.#waiting.push(retry);
      return undefined;
    }
    this.#free--;
    return () => {
      this.#free++;
      // A waiter that cannot start at once retries later, and the slot goes to the next.
      while (this.#free > 0) {
        const next = this.#waiting.shift();
        if (next === undefined) return;
        next();
      }
    };
  }
}
