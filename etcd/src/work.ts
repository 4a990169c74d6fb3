/**
 * Cooperative scheduling. Long-running work is a generator, and other tenants may run at each `yield`. A step is the
 * code between two yields.
 */
import type { QueueName, Tenant } from "@rhea/common/admission";

/** Yields undefined to let others run, or a promise to wait for it. A rejection is thrown at the `yield`. */
export type Work<T> = Generator<Promise<unknown> | undefined, T, unknown>;

/** Keys that one step may visit in memory. */
export const STEP_KEYS = 256;

/** A key's cost in short keys, since a key can be as long as a request. */
export const costOfKey = ({ length }: string): number => 1 + (length >> 6);

/** Returns a function that counts one processed key, and returns true when it is time to yield. */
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

/** Runs work that yields no promises while a condition holds. Returns undefined if it was abandoned. */
export function* runWhile<T>(isNeeded: () => boolean, work: Work<T>): Work<T | undefined> {
  for (; isNeeded(); yield) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
  return undefined;
}

/** A stable merge sort that yields. `costOf` gives the cost of comparing an item, in keys. Overwrites `items`. */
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
  readonly queue: QueueName;
  /** Where the work continues after waiting for a promise. Default: `queue`. */
  readonly laterQueue?: QueueName;
  /**
   * Checked before each step. Once it is false, only the work's `finally` blocks run. A promise that the work has
   * yielded is still awaited first, so `finally` may release what that promise grants, such as a range slot.
   */
  readonly isWanted?: () => boolean;
}

/**
 * Runs work to completion on its tenant's queues. It may finish, or call `onError`, before this returns. `onError` runs
 * within a tenant's step, so it must not throw.
 */
export function perform(
  tenant: Tenant,
  work: Work<void>,
  onError: (error: unknown) => void,
  options: PerformOptions,
): void {
  const { queue, laterQueue = queue, isWanted } = options;
  let given: unknown;
  let hasFailed = false;
  const resume = (value: unknown, isError = false): void => {
    given = value;
    hasFailed = isError;
    tenant.run(step, laterQueue);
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
  tenant.run(step, queue);
}
