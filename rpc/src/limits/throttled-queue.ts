/** A FIFO queue that runs a limited number of tasks per event-loop iteration. The gRPC server keeps one per caller. */

export class ThrottledQueue {
  readonly #perIteration: number;
  readonly #waiting = new Set<() => void>();
  /** Tasks run in this iteration. Invariant: while it is above 0, one callback is scheduled to reset it and go on. */
  #ran = 0;

  constructor(perIteration: number) {
    this.#perIteration = perIteration;
  }

  /** Runs `work` now if the limit allows, and otherwise queues it. Pass a distinct function for each task. */
  run(work: () => void): void {
    this.#waiting.add(work);
    this.#serve();
  }

  /** Cancels work that has not run yet. */
  leave(work: () => void): void {
    this.#waiting.delete(work);
  }

  #serve(): void {
    for (const work of this.#waiting) {
      if (this.#ran === this.#perIteration) return;
      this.#waiting.delete(work);
      if (this.#ran++ === 0)
        setImmediate(() => {
          this.#ran = 0;
          this.#serve();
        });
      work();
    }
  }
}
