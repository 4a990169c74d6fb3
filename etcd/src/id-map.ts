/** No number as text either: V8 hashes those by their value. */
const nameOf = (id: bigint): string => `#${id.toString(32)}`;

/** A map by ids that callers choose. V8 hashes a bigint without a seed, so in a plain Map they could make every lookup walk all entries. */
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

  values(): Iterable<T> {
    return this.#byName.values();
  }
}
