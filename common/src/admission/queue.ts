/** A FIFO queue with amortized O(1) operations. */
export class Queue<T> {
  /** The oldest items, in reverse order. The queue is `#front` reversed, followed by `#back`. */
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

  /** The first `count` items, which stay queued. */
  peek(count: number): T[] {
    const front = this.#front.slice(Math.max(0, this.#front.length - count)).reverse();
    return front.concat(this.#back.slice(0, count - front.length));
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
