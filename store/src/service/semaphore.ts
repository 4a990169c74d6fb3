/**
 * A weighted FIFO semaphore. While any permit is free, the first waiter gets all that it asks for, so no request is too
 * large.
 */
export class Semaphore {
  /** Negative while the holders have taken more than there is. */
  #permits: number;
  /** A waiter is identified by its callback, so it must pass the same function to every call. */
  readonly #waiters = new Set<() => void>();

  constructor(permits: number) {
    this.#permits = permits;
  }

  /**
   * On failure, queues `wake`. Once woken, the caller must try again or {@link Semaphore.cancel}. `wake` runs
   * synchronously inside a call on this semaphore, possibly more than once, and grants no permit.
   */
  tryAcquire(permits: number, wake: () => void): boolean {
    const [first = wake] = this.#waiters;
    if (this.#permits <= 0 || first !== wake) {
      this.#waiters.add(wake);
      return false;
    }
    this.#permits -= permits;
    this.cancel(wake);
    return true;
  }

  release(permits: number): void {
    this.#permits += permits;
    const [first] = this.#waiters;
    if (this.#permits > 0) first?.();
  }

  cancel(wake: () => void): void {
    if (this.#waiters.delete(wake)) this.release(0);
  }
}
