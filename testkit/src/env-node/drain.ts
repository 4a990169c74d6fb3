/** The simulator's only use of the real event loop. */

/**
 * Resolves once the microtask queue is empty, which is when Node returns to its nextTick queue. Call it from a promise
 * callback, as after an `await`: elsewhere Node runs the nextTick queue before the microtasks.
 */
export function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => {
    process.nextTick(resolve);
  });
}
