/**
 * Orders requests that each need several keys, shared or exclusively. All keys use one order, so requests cannot
 * deadlock.
 */

export type KeyMode = "shared" | "exclusive";

export interface KeyRequest {
  /** Latin-1. They must not change while the request is queued, because `delete` finds it by them. */
  readonly keys: ReadonlyMap<string, KeyMode>;
}

export class KeyQueue<T extends KeyRequest> {
  /** Invariant: no queue is empty. */
  readonly #queues = new Map<string, T[]>();
  readonly #precedes: (queued: T, added: T) => boolean;

  /** `precedes`: a total order; by default that of arrival. */
  constructor(precedes: (queued: T, added: T) => boolean = () => true) {
    this.#precedes = precedes;
  }

  /** The requests for a key, in order. */
  on(key: string): readonly T[] {
    return this.#queues.get(key) ?? [];
  }

  add(request: T): void {
    for (const key of request.keys.keys()) {
      const queue = this.#queues.getOrInsert(key, []);
      queue.splice(queue.findLastIndex((queued) => this.#precedes(queued, request)) + 1, 0, request);
    }
  }

  /** Removes a request, if it is queued. Returns the requests for its keys that are not blocked now. */
  delete(request: T): T[] {
    const candidates = new Set<T>();
    for (const key of request.keys.keys()) {
      const queue = this.#queues.get(key) ?? [];
      const at = queue.indexOf(request);
      if (at < 0) return [];
      queue.splice(at, 1);
      if (queue.length === 0) this.#queues.delete(key);
      // A shared request blocks only exclusive ones, and those must be first.
      const isShared = request.keys.get(key) === "shared";
      for (const next of queue) {
        candidates.add(next);
        if (isShared || next.keys.get(key) === "exclusive") break;
      }
    }
    return [...candidates].filter((next) => !this.isBlocked(next));
  }

  /** Whether an earlier request conflicts with this queued one. */
  isBlocked(request: T): boolean {
    for (const [key, mode] of request.keys) {
      for (const earlier of this.on(key)) {
        if (earlier === request) break;
        if (mode === "exclusive" || earlier.keys.get(key) === "exclusive") return true;
      }
    }
    return false;
  }
}
