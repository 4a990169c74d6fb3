/**
 * How old a replica's state is at most, for reads with `maxStalenessMs`.
 *
 * When a ReadIndex round that began at time T has been served, the replica holds every write to its keys that was
 * acknowledged before T, and it only moves forward from there, by entries or by a snapshot. A read that arrives at most
 * `maxStalenessMs` after T was called no later than that, so it may be answered at once. Both times are of this
 * process's monotonic clock.
 *
 * A split before T is applied by then, so its keys are refused here; writes to the child of a later one come after T.
 * The child begins without a round, as does every replica after a restart. A merge brings all of its source's writes
 * with it, and later ones are in this region's log.
 */
import type { Clock } from "@rhea/common";

/** A clock that is being corrected runs slow by less than this. */
const CLOCK_RATE = 0.999;

export class Freshness {
  readonly #clock: Clock;
  /** The start time of the newest completed ReadIndex round. */
  #asOfMs = -Infinity;
  /** Whether a bounded read waits for the next round. Other rounds are not timed: plain reads pay nothing. */
  #isWanted = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether a read that arrives now may be answered without a round. If not, it must join the next one. 0: never. */
  allows(maxStalenessMs: number): boolean {
    if (maxStalenessMs === 0) return false;
    if (this.#clock.monotonicMs() - this.#asOfMs < maxStalenessMs * CLOCK_RATE) return true;
    this.#isWanted = true;
    return false;
  }

  /** Call it before the round is asked for, and give the result to {@link Freshness.onServed}. */
  beginRound(): number | undefined {
    if (!this.#isWanted) return undefined;
    this.#isWanted = false;
    return this.#clock.monotonicMs();
  }

  /** The round's index has been confirmed, and is applied here. */
  onServed(startMs: number | undefined): void {
    if (startMs !== undefined) this.#asOfMs = Math.max(this.#asOfMs, startMs);
  }
}
