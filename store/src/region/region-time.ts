/**
 * Region time: the last replicated stamp plus the monotonic time that this process has measured since it saw it. A wrong wall clock can
 * neither expire everything nor stop time; downtime only lengthens leases. The wall clock counts once: for a region's first stamp.
 */
import type { Clock } from "@rhea/common";

/** One region's time on one replica. Stamps are Unix-like milliseconds. */
export class RegionTime {
  readonly #clock: Clock;
  #stamp: number;
  /** What is added to the monotonic clock to get region time. */
  #offsetMs: number;

  constructor(clock: Clock, stamp: number) {
    this.#clock = clock;
    this.#stamp = stamp;
    this.#offsetMs = stamp - clock.monotonicMs();
  }

  /** The newest applied stamp; replicated. Never goes back. */
  get stamp(): number {
    return this.#stamp;
  }

  /** The stamp for an entry proposed now. */
  now(): number {
    if (this.#stamp === 0) return Math.floor(this.#clock.wallMs());
    return Math.floor(this.#offsetMs + this.#clock.monotonicMs());
  }

  /** Takes the stamp of an applied entry. `isOwn`: it was made here, so the time that the entry took on its way is counted already. */
  advance(stamp: number, isOwn: boolean): void {
    if (stamp <= this.#stamp) return;
    const offsetMs = stamp - this.#clock.monotonicMs();
    this.#offsetMs = isOwn ? Math.max(this.#offsetMs, offsetMs) : offsetMs;
    this.#stamp = stamp;
  }
}
