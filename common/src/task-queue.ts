import { Queue } from "./admission/queue.js";
import { deferred, type Deferred } from "./deferred.js";
import { RheaError } from "./errors.js";

/** Runs asynchronous tasks in FIFO order, a limited number at a time. With the default of one, it is a mutex. */
export class TaskQueue {
  readonly #options: { readonly concurrency: number; readonly failsFast: boolean };
  readonly #waiting = new Queue<Deferred>();
  /** Tasks that wait or run. Those beyond `#waiting` hold a slot, and a task waits only while no slot is free. */
  #pending = 0;

  /** With `failsFast`, a task's failure also rejects the tasks that wait at that time. */
  constructor({ concurrency = 1, failsFast = false } = {}) {
    this.#options = { concurrency, failsFast };
  }

  get isIdle(): boolean {
    return this.#pending === 0;
  }

  /** Settles as `task` does. The task never starts synchronously, and must not wait for a later task of this queue. */
  run<T>(task: () => T | Promise<T>): Promise<T> {
    const slot = deferred();
    this.#waiting.push(slot);
    this.#count(1);
    const result = slot.promise.then(task);
    const onFailure = (error: unknown): void => {
      if (this.#options.failsFast) for (const other of this.#waiting.takeAll()) other.reject(RheaError.from(error));
      this.#count(-1);
    };
    result.then(() => this.#count(-1), onFailure);
    return result;
  }

  /** Counts a task that arrives (1) or ends (-1), and starts the next if a slot is free. */
  #count(change: 1 | -1): void {
    this.#pending += change;
    if (this.#pending - this.#waiting.length < this.#options.concurrency) this.#waiting.shift()?.resolve();
  }
}

/** Calls `work` in order, `concurrency` items at a time. Rejects at the first failure, and cancels nothing. */
export async function forEachConcurrently<T>(
  items: readonly T[],
  concurrency: number,
  work: (item: T, index: number) => Promise<unknown>,
): Promise<void> {
  const remaining = items.entries();
  const worker = async (): Promise<void> => {
    for (const [index, item] of remaining) await work(item, index);
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}
