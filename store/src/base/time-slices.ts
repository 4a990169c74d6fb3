/** Cooperative time slicing: lets long-running work yield to the event loop every few milliseconds. */
import { yieldBeforeLongStep, sleep, type Clock, type Scheduler } from "@rhea/common";

/** How long work may block the event loop before it yields. */
export const SLICE_MS = 4;
/** Background work sleeps for this multiple of the event-loop lag. */
const SLEEP_PER_DELAY = 10;
/** Background work still runs one slice in this time, however busy the event loop is. */
const MAX_SLEEP_MS = 100;
/** The timer delay that even an idle event loop has. */
const USUAL_DELAY_MS = 2;

/** The estimated time to scan this many rows and bytes. */
export function scanCostMs(rows: number, bytes: number): number {
  return rows * 0.002 + (bytes * 3) / 2 ** 20;
}

/** Resolves in the next event-loop iteration. */
export function nextTurn(scheduler: Scheduler): Promise<void> {
  return new Promise((resolve) => scheduler.nextTurn(resolve));
}

/**
 * Calls `step` for each item, synchronously for one time slice. If that is not enough, it yields between slices and
 * returns a promise. Meant for point reads, whose cost is unpredictable: a tiny value may share a LevelDB block with
 * one of 6 MiB. `onPause` gets the duration of each interrupted slice. It must run before the yield, because a
 * multi-get pins its state there.
 */
export function eachInSlices<T>(
  env: { readonly clock: Clock; readonly scheduler: Scheduler },
  items: readonly T[],
  step: (item: T, at: number) => void,
  onPause: (workedMs: number) => void,
  from = 0,
): Promise<void> | undefined {
  const startMs = env.clock.monotonicMs();
  for (let at = from; at < items.length; at++) {
    const workedMs = at === from ? 0 : env.clock.monotonicMs() - startMs;
    if (workedMs >= SLICE_MS) {
      onPause(workedMs);
      return yieldBeforeLongStep(env.scheduler).then(() => eachInSlices(env, items, step, onPause, at));
    }
    step(items[at] as T, at);
  }
  return undefined;
}

/** Makes a function to await between two slices of work: it yields to the loop when the time is used up. */
export function createYielder(clock: Clock, scheduler: Scheduler): () => Promise<void> {
  let began = clock.monotonicMs();
  return async () => {
    if (clock.monotonicMs() - began < SLICE_MS) return;
    await nextTurn(scheduler);
    began = clock.monotonicMs();
  };
}

/**
 * Like {@link createYielder}, for work that nobody waits for. After each slice it sleeps as long as
 * it ran, or longer if late timers show that the event loop is busy, up to {@link MAX_SLEEP_MS}.
 */
export function createBackgroundYielder(clock: Clock, scheduler: Scheduler): () => Promise<void> {
  let began = clock.monotonicMs();
  let delayMs = 0;
  return async () => {
    const now = clock.monotonicMs();
    const workedMs = now - began;
    if (workedMs < SLICE_MS) return;
    const sleepMs = Math.min(MAX_SLEEP_MS, Math.max(workedMs, SLEEP_PER_DELAY * delayMs));
    await sleep(scheduler, sleepMs);
    began = clock.monotonicMs();
    // One quick event-loop iteration does not make a loop idle.
    delayMs = Math.max(began - now - sleepMs - USUAL_DELAY_MS, 0.8 * delayMs);
  };
}
