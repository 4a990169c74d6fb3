/** The timer that drives a host's raft ticks. */
import type { Clock, Scheduler, TimerHandle } from "@rhea/common";

export interface TicksOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly tickMs: number;
  /** `isLate`: the tick is more than half an interval overdue. */
  onTick(isLate: boolean): void;
}

/** Calls `onTick` every `tickMs`. Ticks missed during a process pause are skipped, because replaying them would trigger needless elections. */
export class Ticks {
  readonly #options: TicksOptions;
  #timer: TimerHandle | undefined;
  #nextMs = 0;
  #isClosed = false;

  constructor(options: TicksOptions) {
    this.#options = options;
  }

  start(): void {
    this.#nextMs = this.#options.clock.monotonicMs();
    this.#schedule();
  }

  /** Whether the next tick should have come long ago: the process was paused, or does not keep up. */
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
    this.#timer = scheduler.setTimer(this.#nextMs - nowMs, () => {
      if (this.#isClosed) return;
      const isLate = this.isOverdue(clock.monotonicMs());
      this.#schedule();
      this.#options.onTick(isLate);
    });
  }
}
