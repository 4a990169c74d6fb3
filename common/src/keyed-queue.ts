/** Runs asynchronous tasks in FIFO order, one at a time for each key. An idle key takes no memory. */
export class KeyedQueue<Key> {
  readonly #tails = new Map<Key, Promise<unknown>>();

  /**
   * Settles as `task` does; a failure does not affect later tasks. The task starts synchronously if its key is idle,
   * and must not wait for a later task of that key.
   */
  async run<T>(key: Key, task: () => Promise<T>): Promise<T> {
    const result = this.#tails.get(key)?.then(task, task) ?? task();
    this.#tails.set(key, result);
    try {
      return await result;
    } finally {
      if (this.#tails.get(key) === result) this.#tails.delete(key);
    }
  }
}
