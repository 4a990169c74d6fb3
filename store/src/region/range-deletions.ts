/**
 * The range deletions of a process. Even an empty range can take a thread of the engine for a long time, because LevelDB walks over all deleted keys behind
 * it. So each user's run one after the other, whatever regions they are in, and leave the other threads to everybody else.
 */
export class RangeDeletions {
  /** By user: resolves when the last one in line has ended. */
  readonly #lines = new Map<number, Promise<unknown>>();

  async inLine<T>(user: number, deletion: () => Promise<T>): Promise<T> {
    const done = this.#lines.get(user)?.then(deletion) ?? deletion();
    const line = Promise.allSettled([done]);
    this.#lines.set(user, line);
    try {
      return await done;
    } finally {
      if (this.#lines.get(user) === line) this.#lines.delete(user);
    }
  }
}
