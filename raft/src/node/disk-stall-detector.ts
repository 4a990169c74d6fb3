/**
 * Detects a stalled log disk. It counts ticks as well as time, so that a paused process is not mistaken for a stalled
 * disk.
 */
import type { LogStats } from "../log/api.js";

/** The host calls it once per tick. */
export class DiskStallDetector {
  readonly #limitTicks: number;
  readonly #limitMs: number;
  #syncs = -1;
  #ticks = 0;

  /** `limitTicks`: how long a write may be pending. */
  constructor(limitTicks: number, tickMs: number) {
    this.#limitTicks = limitTicks;
    this.#limitMs = limitTicks * tickMs;
  }

  /** Whether a write has been pending beyond the limit, and no fsync has completed for that many ticks. */
  isStalled({ oldestPendingMs, syncs }: LogStats): boolean {
    if (syncs !== this.#syncs || oldestPendingMs === 0) {
      this.#syncs = syncs;
      this.#ticks = 0;
      return false;
    }
    this.#ticks++;
    return this.#ticks >= this.#limitTicks && oldestPendingMs > this.#limitMs;
  }
}
