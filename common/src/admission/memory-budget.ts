/** Memory that keyspaces' calls take on a store after the port has handed them on. A bound for each call is none, nor is one for each keyspace: there are hundreds. */

/** For one keyspace. That is a hundred thousand watchers with short keys. */
const MAX_BYTES = { requests: 256 << 20, answers: 256 << 20, watchers: 120 << 20 } as const;
/** The part of the heap's limit for all keyspaces together. */
const HEAP_RATIO = 1 / 3;
/** A budget may have so much of the room that is left. So the largest stops first. */
const SIZE_PER_ROOM = 1 / 2;
/** And so much whatever the others have taken. */
const SURE_BYTES = 256 << 10;

export type TenantBudgets = Readonly<Record<keyof typeof MAX_BYTES, MemoryBudget>>;

/** All budgets of one store. */
export class Pool {
  /** Invariant: the sum over its budgets. */
  usedBytes = 0;
  readonly #host: { readonly heapLimitBytes: number };

  constructor(host: { readonly heapLimitBytes: number }) {
    this.#host = host;
  }

  get roomBytes(): number {
    return HEAP_RATIO * this.#host.heapLimitBytes - this.usedBytes;
  }

  /** For one keyspace. */
  open(): TenantBudgets {
    const of = (kind: keyof TenantBudgets) => new MemoryBudget(this, MAX_BYTES[kind]);
    return { requests: of("requests"), answers: of("answers"), watchers: of("watchers") };
  }
}

/** One kind of one keyspace's memory. */
export class MemoryBudget {
  usedBytes = 0;
  readonly #pool: Pool;
  readonly #maxBytes: number;

  constructor(pool: Pool, maxBytes: number) {
    this.#pool = pool;
    this.#maxBytes = maxBytes;
  }

  fits(moreBytes: number): boolean {
    const bytes = this.usedBytes + moreBytes;
    return bytes <= SURE_BYTES || bytes <= Math.min(this.#maxBytes, SIZE_PER_ROOM * this.#pool.roomBytes);
  }

  /** Below zero, it gives back. */
  add(bytes: number): void {
    this.usedBytes += bytes;
    this.#pool.usedBytes += bytes;
  }
}

/** What one call has of a budget. */
export class Reservation {
  readonly #budget: MemoryBudget;
  #bytes = 0;

  constructor(budget: MemoryBudget) {
    this.#budget = budget;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** False: there is no room, and nothing was taken. */
  take(bytes: number): boolean {
    if (!this.#budget.fits(bytes)) return false;
    this.force(bytes);
    return true;
  }

  /** For what can no longer be refused. */
  force(bytes: number): void {
    this.#budget.add(bytes);
    this.#bytes += bytes;
  }

  /** By default, all. */
  giveBack(bytes = this.#bytes): void {
    this.#budget.add(-bytes);
    this.#bytes -= bytes;
  }
}
