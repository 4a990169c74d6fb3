/** The prefix matters, because V8 hashes numeric strings by their value. */
const nameOf = (id: bigint): string => `#${id.toString(32)}`;

/**
 * A map keyed by client-chosen IDs. V8 hashes a bigint without a seed, so a plain Map would be open to hash flooding.
 */
export class IdMap<T> {
  readonly #byName = new Map<string, T>();

  get size(): number {
    return this.#byName.size;
  }

  has(id: bigint): boolean {
    return this.#byName.has(nameOf(id));
  }

  get(id: bigint): T | undefined {
    return this.#byName.get(nameOf(id));
  }

  set(id: bigint, value: T): void {
    this.#byName.set(nameOf(id), value);
  }

  delete(id: bigint): void {
    this.#byName.delete(nameOf(id));
  }

  clear(): void {
    this.#byName.clear();
  }

  /**
   * A live iterator in insertion order: callers add and delete entries while they iterate. The order of leases differs
   * after a restart, so the result of apply must not depend on it.
   */
  values(): Iterable<T> {
    return this.#byName.values();
  }
}
