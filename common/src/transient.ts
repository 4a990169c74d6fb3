/**
 * Long-lived collections of short-lived entries, such as open calls.
 *
 * When V8 rehashes a Map or Set, the former table keeps its entries and points to the new one. Once one table is in the
 * old generation, scavenges see all later ones as reachable, and promote nearly every call that passes through. These
 * classes cut that chain by moving to a new Map now and then.
 */

export class TransientMap<K, V extends object> {
  #entries = new Map<K, V>();
  #deletions = 0;
  readonly #minDeletions: number;

  /** @param minDeletions deletions between two copies, beyond the number of entries */
  constructor(minDeletions = 32) {
    this.#minDeletions = minDeletions;
  }

  get size(): number {
    return this.#entries.size;
  }

  has(key: K): boolean {
    return this.#entries.has(key);
  }

  get(key: K): V | undefined {
    return this.#entries.get(key);
  }

  set(key: K, value: V): void {
    this.#entries.set(key, value);
  }

  delete(key: K): boolean {
    if (!this.#entries.delete(key)) return false;
    if (++this.#deletions >= this.#minDeletions + this.#entries.size) {
      this.#entries = new Map(this.#entries);
      this.#deletions = 0;
    }
    return true;
  }

  clear(): void {
    this.#entries = new Map();
  }

  /** In insertion order. It skips entries that are deleted meanwhile, and may miss those that are added. */
  *values(): Generator<V, void> {
    for (const key of this.#entries.keys()) {
      const value = this.#entries.get(key);
      if (value !== undefined) yield value;
    }
  }
}

export class TransientSet<T extends object> {
  readonly #items = new TransientMap<T, T>();

  get size(): number {
    return this.#items.size;
  }

  add(item: T): void {
    this.#items.set(item, item);
  }

  delete(item: T): void {
    this.#items.delete(item);
  }

  /** See {@link TransientMap.values}. */
  [Symbol.iterator](): Iterator<T> {
    return this.#items.values();
  }
}
