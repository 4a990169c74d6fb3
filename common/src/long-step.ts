/**
 * Runs long synchronous steps, such as copying a large value, one per event-loop iteration across the whole process, so
 * that heartbeats run between them.
 */
import type { Scheduler } from "./env.js";

/** Copying more than this is a long step. */
export const LONG_STEP_BYTES = 2 << 20;

/**
 * A scheduler has an entry exactly while a callback that will run its queue is pending. Steps take turns only if their
 * callers pass the same scheduler object.
 */
const queues = new WeakMap<Scheduler, (() => void)[]>();

/** Queues `step` for a later iteration, in FIFO order. */
export function scheduleLongStep(scheduler: Scheduler, step: () => void): void {
  const waiting = queues.get(scheduler);
  if (waiting !== undefined) {
    waiting.push(step);
    return;
  }
  const queue = [step];
  const runFirst = (): void => {
    const first = queue.shift();
    if (first === undefined) queues.delete(scheduler);
    else scheduler.nextTurn(runFirst);
    first?.();
  };
  queues.set(scheduler, queue);
  // Deferred twice, because from an I/O callback the first still runs in the current iteration.
  scheduler.nextTurn(() => scheduler.nextTurn(runFirst));
}

/** Resolves when the caller may take one long step. */
export function yieldBeforeLongStep(scheduler: Scheduler): Promise<void> {
  return new Promise((resolve) => scheduleLongStep(scheduler, resolve));
}
