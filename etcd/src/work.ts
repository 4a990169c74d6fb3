/** Work that may take long is a generator: at each `yield` others may have their turn. */
import type { LaneName, Tenant } from "@rhea/common/admission";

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

interface PerformOptions {
  readonly lane: LaneName;
  /** Where the work continues after waiting for a promise. Default: `lane`. */
  readonly laterLane?: LaneName;
  /** Checked before each step. Once it is false, only the work's `finally` blocks run. */
  readonly isWanted?: () => boolean;
}

/** Runs work to its end in its tenant's time. */
export function perform(
  tenant: Tenant,
  work: Work<void>,
  onError: (error: unknown) => void,
  options: PerformOptions,
): void {
  const { lane, laterLane = lane, isWanted } = options;
  let given: unknown;
  let hasFailed = false;
  const resume = (value: unknown, isError = false): void => {
    given = value;
    hasFailed = isError;
    tenant.run(step, laterLane);
  };
  const step = (): boolean => {
    try {
      const { done, value } = isWanted?.() === false ? work.return() : hasFailed ? work.throw(given) : work.next(given);
      hasFailed = false;
      if (done === true) return false;
      value?.then(resume, (error: unknown) => resume(error, true));
      return value === undefined;
    } catch (error) {
      onError(error);
      return false;
    }
  };
  tenant.run(step, lane);
}
