/** Measures event-loop lag. No other metric shows the time that requests wait in socket buffers. */
import { Durations, type Clock, type Scheduler } from "@rhea/common";

const PERIOD_MS = 250;

/** Samples four times a second until closed. */
export function watchLoopLag({ clock, scheduler }: { readonly clock: Clock; readonly scheduler: Scheduler }) {
  const times = new Durations();
  let dueMs = clock.monotonicMs() + PERIOD_MS;
  const poll = (): void => {
    const nowMs = clock.monotonicMs();
    // Count the samples missed during a long stall too, to avoid coordinated omission.
    for (let lagMs = Math.max(0, nowMs - dueMs); lagMs >= 0; lagMs -= PERIOD_MS) times.add(lagMs);
    dueMs = nowMs + PERIOD_MS;
    timer = scheduler.setTimer(PERIOD_MS, poll);
  };
  let timer = scheduler.setTimer(PERIOD_MS, poll);
  return { times, close: () => timer.cancel() };
}
