/** A FIFO queue with amortized O(1) operations. */
export class Queue<T> {
  #front: T[] = [];
  #back: T[] = [];

  get length(): number {
    return this.#front.length + this.#back.length;
  }

  get first(): T | undefined {
    return this.#filledFront().at(-1);
  }

  push(item: T): void {
    this.#back.push(item);
  }

  clear(): void {
    [this.#front, this.#back] = [[], []];
  }

  shift(): T | undefined {
    return this.#filledFront().pop();
  }

  takeAll(): T[] {
    const all = this.#front.reverse().concat(this.#back);
    this.clear();
    return all;
  }

  /** Returns items to the front, keeping their order. */
  putBack(items: readonly T[]): void {
    for (const item of items.toReversed()) this.#front.push(item);
  }

  #filledFront(): T[] {
    if (this.#front.length === 0) [this.#front, this.#back] = [this.#back.reverse(), this.#front];
    return this.#front;
  }
}
