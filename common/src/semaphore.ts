/**
 * A weighted FIFO semaphore with synchronous callbacks. Its three ways to acquire differ in what a waiter is promised;
 * use one of them for each instance. To limit asynchronous tasks, use a `TaskQueue`.
 */
export class Semaphore {
  readonly #total: number;
  /** Negative while the holders have taken more than there is. */
  #free: number;
  /** The first is called whenever permits are free, and blocks the others until it leaves. */
  readonly #waiters = new Set<() => void>();

  constructor(permits: number) {
    this.#total = this.#free = permits;
  }

  /**
   * Grants all of `permits` at once, so waiters cannot deadlock. More than the total is granted when nothing else is.
   * `onGranted` may run synchronously, and must not use the semaphore. Call the result once, to release or stop
   * waiting.
   */
  acquire(permits: number, onGranted: () => void): () => void {
    const waiter = (): void => {
      if (Math.min(permits, this.#total) > this.#free) return;
      this.#waiters.delete(waiter);
      this.#free -= permits;
      onGranted();
    };
    this.#waiters.add(waiter);
    this.#wake();
    return () => this.release(this.#waiters.delete(waiter) ? 0 : permits);
  }

  /**
   * While any permit is free, the first waiter gets all that it asks for. On failure, queues `wake`, which identifies
   * the caller. It may run more than once and grants nothing: the caller must try again or {@link Semaphore.cancel}.
   */
  tryAcquire(permits: number, wake: () => void): boolean {
    const [first = wake] = this.#waiters;
    if (this.#free <= 0 || first !== wake) {
      this.#waiters.add(wake);
      return false;
    }
    this.#free -= permits;
    this.cancel(wake);
    return true;
  }

  /**
   * For callers that may be slow to return, and must not block the queue meanwhile. Takes one permit and returns its
   * release function, or returns undefined and calls `retry` once, later. The caller then passes `isRetry` and may
   * exceed the total up to twofold, so that quicker ones cannot starve it.
   */
  acquireOrRetry(retry: () => void, isRetry = false): (() => void) | undefined {
    if (this.#free > (isRetry ? -this.#total : 0)) {
      this.#free--;
      return () => this.release(1);
    }
    const waiter = (): void => {
      this.#waiters.delete(waiter);
      retry();
    };
    this.#waiters.add(waiter);
    return undefined;
  }

  release(permits: number): void {
    this.#free += permits;
    this.#wake();
  }

  cancel(wake: () => void): void {
    if (this.#waiters.delete(wake)) this.#wake();
  }

  #wake(): void {
    for (const waiter of this.#waiters) {
      if (this.#free <= 0) return;
      waiter();
      if (this.#waiters.has(waiter)) return;
    }
  }
}
