/**
 * The tree of memory budgets: a store, its tenants, each tenant's kinds of memory, and calls. Sizes are the callers'
 * estimates.
 */

interface Limits {
  /** Default: no limit. */
  readonly limitBytes?: number;
  /**
   * The budget may use this multiple of the root's free bytes, so the largest is refused first as the root fills.
   * Default: no limit.
   */
  readonly freeRatio?: number;
  /** Granted even if the ancestors are full. Default: 0. */
  readonly guaranteedBytes?: number;
}

const NO_LIMITS: Limits = {};

export class MemoryBudget {
  readonly #limits: Limits;
  readonly #parent: MemoryBudget | undefined;
  readonly #root: MemoryBudget;
  /** Invariant: its own reservations plus its children's `usedBytes`. */
  #usedBytes = 0;

  constructor(limits: Limits, parent?: MemoryBudget) {
    this.#limits = limits;
    this.#parent = parent;
    this.#root = parent === undefined ? this : parent.#root;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  get limitBytes(): number {
    return this.#limits.limitBytes ?? Infinity;
  }

  /**
   * A budget within this one, usually for a call. A parent does not refer to its children: release a child before
   * dropping it.
   */
  child(limits = NO_LIMITS): MemoryBudget {
    return new MemoryBudget(limits, this);
  }

  /** Whether this budget and its ancestors allow `bytes` more. */
  canReserve(bytes: number): boolean {
    const { freeRatio, guaranteedBytes = 0 } = this.#limits;
    const total = this.#usedBytes + bytes;
    if (total <= guaranteedBytes) return true;
    if (total > this.limitBytes) return false;
    if (freeRatio !== undefined && total > freeRatio * (this.#root.limitBytes - this.#root.#usedBytes)) return false;
    return this.#parent?.canReserve(bytes) ?? true;
  }

  /** Reserves all of `bytes`, or nothing. */
  tryReserve(bytes: number): boolean {
    if (!this.canReserve(bytes)) return false;
    this.reserve(bytes);
    return true;
  }

  /** Ignores the limits, for memory that can no longer be refused. */
  reserve(bytes: number): void {
    this.#usedBytes += bytes;
    this.#parent?.reserve(bytes);
  }

  /** Releases everything by default, which is only right if no child is still in use. */
  release(bytes = this.#usedBytes): void {
    this.reserve(-bytes);
  }
}

/** The root: a third of the heap limit. */
export function createStoreBudget(host: { readonly heapLimitBytes: number }): MemoryBudget {
  return new MemoryBudget({
    get limitBytes() {
      return host.heapLimitBytes / 3;
    },
  });
}

/**
 * Alone on a store, a tenant can fill half of the root, and each of its kinds a third, so that one kind cannot starve
 * the others. Budgets must not refer to their tenant: the controller holds `memory` until the tenant is collected.
 */
export function createTenantBudgets(store: MemoryBudget) {
  const memory = store.child({ freeRatio: 1 });
  const kind = (limitBytes: number) => memory.child({ limitBytes, freeRatio: 1 / 2, guaranteedBytes: 256 << 10 });
  const budgets = {
    /** Calls that are queued or running. */
    requests: kind(256 << 20),
    /** Responses that clients have not read yet. */
    responses: kind(256 << 20),
    /** Watchers and parked reads. The limit is 100,000 watchers with short keys. */
    watchers: kind(120 << 20),
    /** Lease renewals. */
    leases: kind(256 << 20),
  } as const;
  return { memory, budgets };
}

export type TenantBudgets = ReturnType<typeof createTenantBudgets>["budgets"];
