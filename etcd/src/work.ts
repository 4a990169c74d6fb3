/** Work that may take long is a generator: at each `yield` others may have their turn. */

/** Yields nothing to step aside, or a promise to go on when that is settled; its rejection is thrown at the `yield`. */
export type Work<T> = Generator<Promise<unknown> | undefined, T, unknown>;

/** Keys that one step looks at in memory. */
export const STEP_KEYS = 256;

/** As how many it counts: a key can be as long as a request. */
export const costOfKey = ({ length }: string): number => 1 + (length >> 6);

/** For work that compares or copies keys: the result counts one, and says whether the step is over. */
export function keyCounter(perStep = STEP_KEYS): (key: string) => boolean {
  let seen = 0;
  return (key) => {
    seen += costOfKey(key);
    if (seen < perStep) return false;
    seen = 0;
    return true;
  };
}

/** `await`, within work. */
export function* waitFor<T>(promise: Promise<T>): Work<T> {
  return (yield promise) as T;
}

/** Does work that waits for no promise, and drops it at the first step before which it is of no use. Then the result is undefined. */
export function* asLongAs<T>(isOfUse: () => boolean, work: Work<T>): Work<T | undefined> {
  for (; isOfUse(); yield) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
  return undefined;
}

/** Sorts stably, in steps. `costOf`: as how many keys an item's comparison counts. The array is used up. */
export function* sortInSteps<T>(
  items: T[],
  compare: (a: T, b: T) => number,
  costOf: (item: T) => number = () => 1,
): Work<T[]> {
  let [from, to] = [items, new Array<T>(items.length)];
  let cost = 0;
  for (let width = 1; width < items.length; width *= 2) {
    for (let start = 0; start < items.length; start += 2 * width) {
      const [middle, end] = [Math.min(start + width, items.length), Math.min(start + 2 * width, items.length)];
      for (let at = start, left = start, right = middle; at < end; at++) {
        const isLeft = right === end || (left < middle && compare(from[left] as T, from[right] as T) <= 0);
        to[at] = from[isLeft ? left++ : right++] as T;
        cost += costOf(to[at] as T);
        if (cost < STEP_KEYS) continue;
        cost = 0;
        yield;
      }
    }
    [from, to] = [to, from];
  }
  return from;
}

/** First in, first out, at the same cost however long it is. */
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

  /** They will be the next, in their order. */
  putBack(items: readonly T[]): void {
    for (const item of items.toReversed()) this.#front.push(item);
  }

  #filledFront(): T[] {
    if (this.#front.length === 0) [this.#front, this.#back] = [this.#back.reverse(), this.#front];
    return this.#front;
  }
}
