/** The timer that drives a host's raft ticks. */
import type { Clock, Scheduler, TimerHandle } from "@rhea/common";

/** Late ticks raise a score and punctual ones lower it. A single pause does not reach `overloaded`. */
const SCORE = { late: 10, punctual: -1, overloaded: 25, max: 50 } as const;

export interface TickTiming {
  /** The timer fired more than half a tick after its time. */
  readonly isLate: boolean;
  /** The interval before this tick was doubled. */
  readonly isDoubled: boolean;
}

export interface TicksOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly tickMs: number;
  onTick(timing: TickTiming): void;
}

/**
 * Calls `onTick` every `tickMs`. Ticks missed during a process pause are skipped, because replaying them would trigger
 * needless elections. While ticks keep coming late, the interval and with it all timeouts double, like the local health
 * multiplier of Lifeguard (Dadgar et al., 2018): the peers of an overloaded process are probably slow too, and
 * elections would only add load.
 */
export class Ticks {
  readonly #options: TicksOptions;
  #timer: TimerHandle | undefined;
  #nextMs = 0;
  #score = 0;
  #isClosed = false;

  constructor(options: TicksOptions) {
    this.#options = options;
  }

  start(): void {
    this.#nextMs = this.#options.clock.monotonicMs();
    this.#schedule();
  }

  /**
   * Whether the next tick should have come long ago: the process was paused, or does not keep up. Leases depend on it,
   * so it makes no allowance for a doubled interval.
   */
  isOverdue(nowMs: number): boolean {
    return nowMs > this.#nextMs + this.#options.tickMs / 2;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #schedule(): void {
    const { clock, scheduler, tickMs } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#nextMs = Math.max(this.#nextMs + tickMs, nowMs + tickMs / 2);
    const isDoubled = this.#score >= SCORE.overloaded;
    const dueMs = this.#nextMs + (isDoubled ? tickMs : 0);
    this.#timer = scheduler.setTimer(dueMs - nowMs, () => {
      if (this.#isClosed) return;
      this.#nextMs = dueMs;
      const isLate = this.isOverdue(clock.monotonicMs());
      this.#score = Math.min(SCORE.max, Math.max(0, this.#score + (isLate ? SCORE.late : SCORE.punctual)));
      this.#schedule();
      this.#options.onTick({ isLate, isDoubled });
    });
  }
}
