/** Keeps the indexes of a store's replicas within its heap. It is asked before a write is proposed, never when one is applied: heaps differ, replicas must not. */
import type { Host } from "../host.js";
import type { KeyspaceState } from "../state/keyspace-state.js";
import type { Work } from "../work.js";

/** The indexes' part of the heap's limit. Calls have another (budget.ts). */
const HEAP_RATIO = 1 / 3;
/** An index may grow to so many times the room that is left. So the largest stops first, and leaves room for the others. */
const SIZE_PER_ROOM = 4;
const WARN_EVERY_MS = 60_000;

interface Indexed {
  readonly name: string;
  readonly state: KeyspaceState;
}

export class HeapGuard {
  readonly #host: Host;
  /** Of all indexes. Invariant: the sum of `#counted` over the replicas of the last tick and those that came since. */
  #bytes = 0;
  readonly #counted = new WeakMap<KeyspaceState, number>();
  /** What the writes that were let in, and are not applied yet, may add. */
  readonly #promised = new WeakMap<KeyspaceState, number>();
  #warnedMs = -Infinity;

  constructor(host: Host) {
    this.#host = host;
  }

  mayGrow(state: KeyspaceState, bytes = 0): boolean {
    const own = this.#count(state);
    return own + bytes < SIZE_PER_ROOM * (HEAP_RATIO * this.#host.heapLimitBytes - this.#bytes - bytes);
  }

  promisedTo(state: KeyspaceState): number {
    return this.#promised.get(state) ?? 0;
  }

  /** Counts an index as so much larger until a write has ended. */
  *during<T>(state: KeyspaceState, bytes: number, write: Work<T>): Work<T> {
    this.#promised.set(state, this.promisedTo(state) + bytes);
    try {
      return yield* write;
    } finally {
      this.#promised.set(state, this.promisedTo(state) - bytes);
    }
  }

  tick(nowMs: number, replicas: Iterable<Indexed>): void {
    let largest: Indexed | undefined;
    this.#bytes = 0;
    for (const replica of replicas) {
      this.#counted.set(replica.state, 0);
      this.#count(replica.state);
      if (replica.state.heapBytes > (largest?.state.heapBytes ?? 0)) largest = replica;
    }
    if (largest === undefined || this.mayGrow(largest.state) || nowMs - this.#warnedMs < WARN_EVERY_MS) return;
    this.#warnedMs = nowMs;
    const { logger, heapLimitBytes } = this.#host;
    logger.log(
      "warn",
      "keyspaces' indexes fill their part of the heap, so the largest take no puts while this store leads them: delete keys and compact, or give all stores more memory and a larger --max-old-space-size in NODE_OPTIONS",
      { largest: largest.name, largestBytes: largest.state.heapBytes, allBytes: this.#bytes, heapLimitBytes },
    );
  }

  #count(state: KeyspaceState): number {
    const bytes = state.heapBytes + this.promisedTo(state);
    this.#bytes += bytes - (this.#counted.get(state) ?? 0);
    this.#counted.set(state, bytes);
    return bytes;
  }
}
