/**
 * A store's cumulative uptime across restarts, in which data retention is measured. Neither a wall-clock jump nor
 * downtime can shorten a retention period.
 */
import type { Clock } from "@rhea/common";

/** One store's running time, ms. */
export class RunningTime {
  readonly #clock: Clock;
  #baseMs = 0;
  #sinceMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sinceMs = clock.monotonicMs();
  }

  /** Resumes from the value that an earlier process stored. */
  resume(storedMs: number): void {
    this.#baseMs = Math.max(this.#baseMs, storedMs);
    this.#sinceMs = this.#clock.monotonicMs();
  }

  now(): number {
    return Math.floor(this.#baseMs + this.#clock.monotonicMs() - this.#sinceMs);
  }
}
