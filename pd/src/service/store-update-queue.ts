/**
 * Serializes the changes of each store's record. Otherwise an earlier write could overwrite a later one on disk, and a
 * drain could be both cancelled and finished.
 */

const ignore = (): void => undefined;

/** The queue of changes, per store. */
export class StoreUpdateQueue {
  readonly #tails = new Map<number, Promise<void>>();

  /**
   * Runs `work` when all changes of the store that were asked for earlier have ended. Settles as `work` does. `work`
   * must not await another change of the same store, which would deadlock.
   */
  run<T>(storeId: number, work: () => Promise<T>): Promise<T> {
    const before = this.#tails.get(storeId);
    const result = before === undefined ? work() : before.then(work);
    const tail: Promise<void> = result
      .then(ignore, ignore) // a failure goes to its caller, not to the queued changes
      .then(() => {
        if (this.#tails.get(storeId) === tail) this.#tails.delete(storeId);
      });
    this.#tails.set(storeId, tail);
    return result;
  }
}
