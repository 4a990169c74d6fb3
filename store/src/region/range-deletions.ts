/**
 * Serializes the engine scans of each user's range deletions across all regions. Even an empty range can occupy an
 * engine thread for long, because LevelDB skips over tombstones, so one user must not get more than one thread.
 */
export class RangeDeletions {
  /** The tail of each user's queue. */
  readonly #queues = new Map<number, Promise<unknown>>();

  /**
   * A failure rejects only its own call. `deletion` must not wait for another call of the same user, which would
   * deadlock.
   */
  async enqueue<T>(user: number, deletion: () => Promise<T>): Promise<T> {
    const done = this.#queues.get(user)?.then(deletion) ?? deletion();
    const queue = Promise.allSettled([done]);
    this.#queues.set(user, queue);
    try {
      return await done;
    } finally {
      if (this.#queues.get(user) === queue) this.#queues.delete(user);
    }
  }
}
