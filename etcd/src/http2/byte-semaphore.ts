interface Waiter {
  readonly bytes: number;
  readonly onGranted: () => void;
  releaseParent: (() => void) | undefined;
}

/**
 * A FIFO semaphore of bytes, which bounds the large requests being received. Each acquisition is all or nothing, so
 * waiters cannot deadlock.
 */
export class ByteSemaphore {
  readonly #totalBytes: number;
  #freeBytes: number;
  readonly #parent: ByteSemaphore | undefined;
  readonly #waiting = new Set<Waiter>();

  /** Each acquisition must also be granted by `parent`. */
  constructor(bytes: number, parent?: ByteSemaphore) {
    this.#totalBytes = this.#freeBytes = bytes;
    this.#parent = parent;
  }

  /**
   * `onGranted` may run synchronously, and must not use the semaphore. Call the result once, to release the bytes or
   * stop waiting.
   */
  acquire(bytes: number, onGranted: () => void): () => void {
    const waiter: Waiter = { bytes, onGranted, releaseParent: undefined };
    this.#waiting.add(waiter);
    this.#grant();
    return () => {
      if (!this.#waiting.delete(waiter)) this.#freeBytes += bytes;
      waiter.releaseParent?.();
      this.#grant();
    };
  }

  #grant(): void {
    for (const waiter of this.#waiting) {
      // A waiter above the total is granted when nothing else is.
      if (Math.min(waiter.bytes, this.#totalBytes) > this.#freeBytes) return;
      this.#waiting.delete(waiter);
      this.#freeBytes -= waiter.bytes;
      if (this.#parent === undefined) waiter.onGranted();
      else waiter.releaseParent = this.#parent.acquire(waiter.bytes, waiter.onGranted);
    }
  }
}
