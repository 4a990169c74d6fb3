/** Limits how many snapshots a process saves at once; who comes first is served first. */
export class SaveSlots {
  readonly #limit: number;
  /** Below 0: more are taken than there are. */
  #free: number;
  #waiting: (() => void)[] = [];

  /** `limit` slots. */
  constructor(limit: number) {
    this.#limit = limit;
    this.#free = limit;
  }

  /**
   * Takes a slot and returns what gives it back, to be called once; undefined if none is free: `retry` is called when one may be. `wasCalled`: it was, and
   * the caller needed a moment. Others may have been quicker, so it gets one all the same, up to twice the limit: who is busy must not wait for ever.
   */
  take(retry: () => void, wasCalled = false): (() => void) | undefined {
    if (this.#free <= (wasCalled ? -this.#limit : 0)) {
      this.#waiting.push(retry);
      return undefined;
    }
    this.#free--;
    return () => {
      this.#free++;
      // Whoever cannot begin at once comes back when it can: the slot goes to the next.
      while (this.#free > 0) {
        const next = this.#waiting.shift();
        if (next === undefined) return;
        next();
      }
    };
  }
}
