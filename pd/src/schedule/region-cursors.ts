/**
 * Round-robin cursors over each store's regions. They bound the cost of a scheduler run, while every region is
 * eventually examined.
 */

export class RegionCursors {
  /** By purpose and store. An iterator of a set sees what is added and removed meanwhile. */
  readonly #cursors = new Map<string, { readonly ids: ReadonlySet<number>; iterator: Iterator<number, undefined> }>();

  /**
   * Yields up to `count` of `ids`, continuing where the last call of this name stopped; a set that small is yielded
   * whole, from its start. Pass the same `Set` object each time: a copy restarts the cursor, so later regions would
   * never be reached.
   */
  *next(name: string, ids: ReadonlySet<number>, count: number): Generator<number> {
    if (ids.size <= count) {
      this.#cursors.delete(name);
      yield* [...ids];
      return;
    }
    let cursor = this.#cursors.get(name);
    if (cursor?.ids !== ids) this.#cursors.set(name, (cursor = { ids, iterator: ids.values() }));
    for (let left = count; left > 0; left--) {
      const id = cursor.iterator.next().value ?? (cursor.iterator = ids.values()).next().value;
      if (id === undefined) return;
      yield id;
    }
  }
}
