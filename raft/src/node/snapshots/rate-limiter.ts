import { TokenBucket, sleep, type Clock, type Scheduler } from "@rhea/common";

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
  /** A token is one millisecond at the full rate. */
  readonly #bucket = new TokenBucket({ burst: BURST_MS, msPerToken: 1 });

  constructor(options: RateLimiterOptions) {
    this.#options = options;
  }

  /** Resolves when `bytes` may be sent. Callers are served in order. */
  async wait(bytes: number): Promise<void> {
    const { maxBytesPerSecond, clock, scheduler } = this.#options;
    const delayMs = -this.#bucket.take((bytes / maxBytesPerSecond) * 1_000, clock.monotonicMs());
    if (delayMs > 0) await sleep(scheduler, delayMs);
  }
}
