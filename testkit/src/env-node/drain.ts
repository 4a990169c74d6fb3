/** The simulator's only use of the real event loop. */

/** Resolves once the microtask queue is empty, which is when Node returns to its nextTick queue. */
export function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => {
    process.nextTick(resolve);
  });
}
