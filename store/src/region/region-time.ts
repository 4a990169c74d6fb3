/**
 * Region time: the last replicated timestamp plus the monotonic time that this process has measured since it saw it. A
 * wrong wall clock can neither expire everything nor stop time; downtime only lengthens leases. The wall clock counts
 * once: for a region's first timestamp.
 *
 * Invariant: if an entry was proposed at real time t and applied at timestamp S, no later entry, proposed at t', has a
 * timestamp above S + (t' - t), but for rounding and the drift of monotonic clocks. It needs a leader to apply all of
 * earlier terms before it timestamps anything (`proposals.ts`).
 */
import type { Clock } from "@rhea/common";

export type ReadonlyRegionTime = Pick<RegionTime, "timestamp" | "now">;

/** One region's time on one replica. Timestamps are Unix-like milliseconds. */
export class RegionTime {
  readonly #clock: Clock;
  #timestamp: number;
  /** What is added to the monotonic clock to get region time. */
  #offsetMs: number;

  constructor(clock: Clock, timestamp: number) {
    this.#clock = clock;
    this.#timestamp = timestamp;
    this.#offsetMs = (timestamp === 0 ? clock.wallMs() : timestamp) - clock.monotonicMs();
  }

  /** The newest applied timestamp; replicated. Never goes back. */
  get timestamp(): number {
    return this.#timestamp;
  }

  /** The timestamp for an entry proposed now. */
  now(): number {
    return Math.floor(this.#offsetMs + this.#clock.monotonicMs());
  }

  /**
   * Takes the timestamp of an applied entry. `isOwn`: it was proposed here, so its replication delay is counted
   * already.
   */
  advance(timestamp: number, isOwn: boolean): void {
    this.#timestamp = Math.max(this.#timestamp, timestamp);
    if (this.#timestamp === 0) return;
    // Also if the timestamp has not risen: its leader may have restarted, and the leases that it gave count from its
    // time, not from ours.
    const offsetMs = this.#timestamp - this.#clock.monotonicMs();
    this.#offsetMs = isOwn ? Math.max(this.#offsetMs, offsetMs) : offsetMs;
  }
}
