/** Lets only so much of somebody's work run in one turn of the event loop. The rest waits, in order. */

export class TurnLine {
  readonly #perTurn: number;
  readonly #waiting = new Set<() => void>();
  #ran = 0;

  constructor(perTurn: number) {
    this.#perTurn = perTurn;
  }

  /** Runs `work` now, or when its turn comes. */
  run(work: () => void): void {
    this.#waiting.add(work);
    this.#serve();
  }

  /** Takes work out that has not run yet. */
  leave(work: () => void): void {
    this.#waiting.delete(work);
  }

  #serve(): void {
    for (const work of this.#waiting) {
      if (this.#ran === this.#perTurn) return;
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
