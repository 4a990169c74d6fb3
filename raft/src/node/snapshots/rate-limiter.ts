import { sleep, type Clock, type Scheduler } from "@rhea/common";

/** The burst allowed after an idle period, in ms at the full rate. */
const BURST_MS = 100;

export interface RateLimiterOptions {
  readonly maxBytesPerSecond: number;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** Limits the total bandwidth of a process's outgoing snapshots. */
export class RateLimiter {
  readonly #options: RateLimiterOptions;
  /** The monotonic time at which all bytes so far would have been sent at the limit. */
  #nextFreeMs = 0;

  constructor(options: RateLimiterOptions) {
    this.#options = options;
  }

  /** Resolves when `bytes` may be sent. Callers are served in order. */
  async wait(bytes: number): Promise<void> {
    const { maxBytesPerSecond, clock, scheduler } = this.#options;
    const nowMs = clock.monotonicMs();
    const startMs = Math.max(this.#nextFreeMs, nowMs - BURST_MS);
    this.#nextFreeMs = startMs + (bytes / maxBytesPerSecond) * 1_000;
    const delayMs = this.#nextFreeMs - nowMs;
    if (delayMs > 0) await sleep(scheduler, delayMs);
  }
}
