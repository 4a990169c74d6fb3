/** Lets long work on the event loop step aside every few milliseconds. */
import { yieldBeforeLongStep, sleep, type Clock, type Scheduler } from "@rhea/common";

/** Work may keep the loop this long. */
export const SLICE_MS = 4;
/** Work in the background rests so many times as long as others had to wait for the loop, and as long as it worked at least. */
const REST_PER_DELAY = 10;
const MAX_REST_MS = 100;
/** An idle loop's timers are late by about as much. */
const USUAL_DELAY_MS = 2;

/** About what it takes to walk past so many rows with so many bytes. */
export function walkCostMs(rows: number, bytes: number): number {
  return rows * 0.002 + (bytes * 3) / 2 ** 20;
}

/** Resolves when others have had their turn. */
export function nextTurn(scheduler: Scheduler): Promise<void> {
  return new Promise((resolve) => scheduler.nextTurn(resolve));
}

/**
 * Calls `step` for each item: at once as long as that takes less than a slice, the rest in turns of their own, and then it returns a promise. For reads of
 * single keys, whose cost no size tells: a tiny value may share its block of LevelDB with one of 6 MiB. `onPause` hears what each unfinished slice took.
 */
export function eachInSlices<T>(
  env: { readonly clock: Clock; readonly scheduler: Scheduler },
  items: readonly T[],
  step: (item: T, at: number) => void,
  onPause: (workedMs: number) => void,
  from = 0,
): Promise<void> | undefined {
  const beganMs = env.clock.monotonicMs();
  for (let at = from; at < items.length; at++) {
    const workedMs = at === from ? 0 : env.clock.monotonicMs() - beganMs;
    if (workedMs >= SLICE_MS) {
      onPause(workedMs);
      return yieldBeforeLongStep(env.scheduler).then(() => eachInSlices(env, items, step, onPause, at));
    }
    step(items[at] as T, at);
  }
  return undefined;
}

/** Makes a function to await between two slices of work: it yields to the loop when the time is used up. */
export function createPacer(clock: Clock, scheduler: Scheduler): () => Promise<void> {
  let began = clock.monotonicMs();
  return async () => {
    if (clock.monotonicMs() - began < SLICE_MS) return;
    await nextTurn(scheduler);
    began = clock.monotonicMs();
  };
}

/**
 * Like {@link createPacer}, for work that nobody waits for: on an idle loop it takes half of the time, on a busy one, where its timers come late, a
 * twentieth.
 */
export function createBackgroundPacer(clock: Clock, scheduler: Scheduler): () => Promise<void> {
  let began = clock.monotonicMs();
  let delayMs = 0;
  return async () => {
    const now = clock.monotonicMs();
    const workedMs = now - began;
    if (workedMs < SLICE_MS) return;
    const restMs = Math.min(MAX_REST_MS, Math.max(workedMs, REST_PER_DELAY * delayMs));
    await sleep(scheduler, restMs);
    began = clock.monotonicMs();
    // One quick turn does not make a loop idle.
    delayMs = Math.max(began - now - restMs - USUAL_DELAY_MS, 0.8 * delayMs);
  };
}
