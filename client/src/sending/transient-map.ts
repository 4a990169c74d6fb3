/**
 * A Map for entries that come and go by the thousand. V8 links each table that a Map has outgrown to the next one, so one table in the old
 * generation keeps all later ones alive until a full collection, with the entries that they had. That was a quarter of a busy client's time.
 * A Map that is replaced now and then dies young.
 */
export class TransientMap<Key, Value> {
  #map = new Map<Key, Value>();
  #setsLeft = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  set(key: Key, value: Value): void {
    if (--this.#setsLeft < 0) {
      this.#map = new Map(this.#map);
      this.#setsLeft = 1_024 + 2 * this.#map.size;
    }
    this.#map.set(key, value);
  }

  delete(key: Key): void {
    this.#map.delete(key);
  }

  /** A copy, oldest first. */
  values(): Value[] {
    return [...this.#map.values()];
  }
}
