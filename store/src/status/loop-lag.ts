/** How late the event loop gets to a timer. Requests that wait in the network's buffers meanwhile show in no other time. */
import { Durations, type Clock, type Scheduler } from "@rhea/common";

const PERIOD_MS = 250;

/** Looks four times a second until it is closed. */
export function watchLoopLag({ clock, scheduler }: { readonly clock: Clock; readonly scheduler: Scheduler }) {
  const times = new Durations();
  let dueMs = clock.monotonicMs() + PERIOD_MS;
  const look = (): void => {
    const nowMs = clock.monotonicMs();
    // The looks that fell into a long stop count too, or a loop that stands still half of the time would seem well.
    for (let lagMs = Math.max(0, nowMs - dueMs); lagMs >= 0; lagMs -= PERIOD_MS) times.add(lagMs);
    dueMs = nowMs + PERIOD_MS;
    timer = scheduler.setTimer(PERIOD_MS, look);
  };
  let timer = scheduler.setTimer(PERIOD_MS, look);
  return { times, close: () => timer.cancel() };
}
