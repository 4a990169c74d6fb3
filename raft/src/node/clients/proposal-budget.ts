/**
 * Backpressure for a whole process: bounds the count and bytes of unapplied proposals over all groups. Each group's
 * `ProposalQueue` draws on it.
 */
export class ProposalBudget {
  readonly #maxCount: number;
  readonly #maxBytes: number;
  readonly #waiting = new Set<() => void>();
  #count = 0;
  #bytes = 0;

  /** Both limits are above 0. */
  constructor(maxCount: number, maxBytes: number) {
    this.#maxCount = maxCount;
    this.#maxBytes = maxBytes;
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether one more proposal of this many bytes fits; one alone always does. */
  hasCapacity(bytes: number): boolean {
    return this.#count === 0 || (this.#count < this.#maxCount && this.#bytes + bytes <= this.#maxBytes);
  }

  /** Counts a proposal. The caller must check `hasCapacity` first, and later `release` the same bytes exactly once. */
  take(bytes: number): void {
    this.#count++;
    this.#bytes += bytes;
  }

  /** Releases one proposal's share and wakes all waiters. */
  release(bytes: number): void {
    this.#count--;
    this.#bytes -= bytes;
    if (this.#waiting.size === 0) return;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const wake of waiting) wake();
  }

  /**
   * Calls `wake` once, at the next release. Waiters are compared by identity, so a group must pass the same function
   * each time, and to `cancelWait`.
   */
  wait(wake: () => void): void {
    this.#waiting.add(wake);
  }

  /** Cancels a `wait`. */
  cancelWait(wake: () => void): void {
    this.#waiting.delete(wake);
  }
}
