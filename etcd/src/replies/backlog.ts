/**
 * Accounts for one keyspace's unsent responses on this store. Above a limit, range reads and watches wait, and calls
 * whose clients do not read are aborted.
 */
import { deferred, TransientSet, type Deferred } from "@rhea/common";
import { Queue, type MemoryBudget } from "@rhea/common/admission";

/**
 * Estimated memory. Above `soft`, reads wait. Writes cannot, so once the budget is exhausted, responses larger than
 * `small` fail.
 */
const WEIGHT = { soft: 32 << 20, small: 4 << 10 } as const;
/** The fraction of the soft limit up to which calls may hold memory that only makes them faster. */
const SPARE_RATIO = 1 / 4;
/** Large range reads that may run concurrently. */
const MAX_LARGE_RANGES = 4;
const STALLED_MS = 5_000;

/** A call with queued responses. */
export interface QueuedCall {
  /** Whether any bytes were sent since the last check. */
  hasProgressed(): boolean;
  abort(): void;
}

export class Backlog {
  /** Called when the backlog falls below its limit. */
  onCapacity: () => void = () => undefined;
  readonly #waiting = new TransientSet<QueuedCall>();
  readonly #queue = new Queue<Deferred>();
  #largeRanges = 0;
  #checkedAtMs = 0;
  /** Cached at each change, so that it never becomes true without the callback. */
  #hasCapacity = true;
  readonly #budget: MemoryBudget;

  constructor(budget: MemoryBudget) {
    this.#budget = budget.child();
  }

  get hasCapacity(): boolean {
    return this.#hasCapacity;
  }

  /** Whether this much more would leave the backlog far below the limit at which reads wait. */
  canSpare(weight: number): boolean {
    const scaled = (this.#budget.usedBytes + weight) / SPARE_RATIO;
    return scaled <= WEIGHT.soft && this.#budget.canReserve(2 * scaled);
  }

  /** Reserves memory for a response. Returns false if the response is rejected. */
  add(call: QueuedCall, weight: number): boolean {
    if (!this.#budget.canReserve(0) && weight > WEIGHT.small) return false;
    this.#budget.reserve(weight);
    this.#hasCapacity &&= this.#isBelowSoftLimit();
    this.#waiting.add(call);
    return true;
  }

  remove(call: QueuedCall, weight: number, isEmpty: boolean): void {
    const hadCapacity = this.#hasCapacity;
    this.#budget.release(weight);
    this.#hasCapacity = this.#isBelowSoftLimit();
    if (isEmpty) this.#waiting.delete(call);
    if (hadCapacity || !this.hasCapacity) return;
    this.#admitWaiting();
    this.onCapacity();
  }

  /**
   * Acquires a slot for a large range read, and returns a promise if it must wait. Release it with
   * {@link Backlog.releaseRangeSlot}. A wait cannot be withdrawn: even a cancelled call must await the promise before
   * it releases the slot.
   */
  acquireRangeSlot(): Promise<void> | undefined {
    if (this.#queue.length === 0 && this.#largeRanges < MAX_LARGE_RANGES && this.hasCapacity) {
      this.#largeRanges++;
      return undefined;
    }
    const slot = deferred();
    this.#queue.push(slot);
    return slot.promise;
  }

  releaseRangeSlot(): void {
    this.#largeRanges--;
    this.#admitWaiting();
  }

  tick(nowMs: number): void {
    if (this.#waiting.size === 0 || nowMs - this.#checkedAtMs < STALLED_MS) return;
    this.#checkedAtMs = nowMs;
    const stalled = [...this.#waiting].filter((call) => !call.hasProgressed());
    for (const call of stalled) if (!this.hasCapacity) call.abort();
  }

  /** Lists and watches leave half of the budget to writes. */
  #isBelowSoftLimit(): boolean {
    const { usedBytes } = this.#budget;
    return usedBytes < WEIGHT.soft && this.#budget.canReserve(usedBytes);
  }

  #admitWaiting(): void {
    for (; this.#largeRanges < MAX_LARGE_RANGES && this.hasCapacity && this.#queue.length > 0; this.#largeRanges++)
      this.#queue.shift()?.resolve();
  }
}
