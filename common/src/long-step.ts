/** Long steps, such as copying a large value, take turns: one in each turn of the event loop, whichever part of the process they belong to. */
import type { Scheduler } from "./env.js";

/** Copying more than this is a long step. */
export const LONG_STEP_BYTES = 2 << 20;

const lines = new WeakMap<Scheduler, (() => void)[]>();

/** Runs `step` in a later turn than this one, after the steps that wait already. */
export function scheduleLongStep(scheduler: Scheduler, step: () => void): void {
  const waiting = lines.get(scheduler);
  if (waiting !== undefined) {
    waiting.push(step);
    return;
  }
  const line = [step];
  const runFirst = (): void => {
    const first = line.shift();
    if (first === undefined) lines.delete(scheduler);
    else scheduler.nextTurn(runFirst);
    first?.();
  };
  lines.set(scheduler, line);
  // Twice: asked for by an I/O callback, the first still belongs to the present turn.
  scheduler.nextTurn(() => scheduler.nextTurn(runFirst));
}

/** Resolves when the caller may take one long step. */
export function yieldBeforeLongStep(scheduler: Scheduler): Promise<void> {
  return new Promise((resolve) => scheduleLongStep(scheduler, resolve));
}
