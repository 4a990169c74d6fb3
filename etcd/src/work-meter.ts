/**
 * Tells how much of a slice was work. On a busy machine, or under a container's CPU limit, the kernel stops the thread for far longer than a slice,
 * and a keyspace that paid for that would rest for seconds. Waiting for the disk does count: its neighbours wait too.
 */
import type { Clock } from "@rhea/common";

/** The kernel is asked only so often, and only about longer slices. */
const GRAIN_MS = 1;

export class WorkMeter {
  readonly #clock: Clock;
  #before: ReturnType<NonNullable<Clock["usage"]>> | undefined;
  #askedAtMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  begin(nowMs: number): void {
    if (nowMs - this.#askedAtMs >= GRAIN_MS) [this.#before, this.#askedAtMs] = [this.#clock.usage?.(), nowMs];
  }

  /** Of the slice that has just ended after so long. */
  workedMs(tookMs: number): number {
    const [before, now] = [this.#before, tookMs > GRAIN_MS ? this.#clock.usage?.() : undefined];
    if (before === undefined || now === undefined || now.preemptions === before.preemptions) return tookMs;
    return Math.min(tookMs, Math.max(GRAIN_MS, now.cpuMs - before.cpuMs));
  }
}
