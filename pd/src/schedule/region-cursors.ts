/** Round-robin cursors over each store's regions. They bound the cost of a scheduler run, while every region is eventually examined. */

export class RegionCursors {
  /** By purpose and store. An iterator of a set sees what is added and removed meanwhile. */
  readonly #places = new Map<string, { readonly ids: ReadonlySet<number>; rest: Iterator<number, undefined> }>();

  /** Yields up to `count` of `ids`, continuing where the last call of this name stopped; a set that small is yielded whole, from its start. */
  *next(name: string, ids: ReadonlySet<number>, count: number): Generator<number> {
    if (ids.size <= count) {
      this.#places.delete(name);
      yield* [...ids];
      return;
    }
    let place = this.#places.get(name);
    if (place?.ids !== ids) this.#places.set(name, (place = { ids, rest: ids.values() }));
    for (let left = count; left > 0; left--) {
      const id = place.rest.next().value ?? (place.rest = ids.values()).next().value;
      if (id === undefined) return;
      yield id;
    }
  }
}
