/**
 * The timestamp oracle's hybrid clock: physical milliseconds and a logical counter. Pure: the clock readings are passed
 * in.
 */
import { TIMESTAMP_LIMITS } from "@rhea/proto";

const PER_MS = 2 ** TIMESTAMP_LIMITS.logicalBits;
/**
 * While the hybrid clock is ahead of the wall clock, it runs at this share of real time, so that the wall clock catches
 * up.
 */
const CATCH_UP_RATE = 0.5;
/**
 * How far timestamps may run ahead of the hybrid clock when requests exhaust the logical counter. Further requests
 * wait.
 */
const MAX_AHEAD_MS = 10;
/** How far the persisted upper bound (the window's end) lies ahead of the wall clock. */
const WINDOW_MS = 3_000;
/**
 * The window while the hybrid clock is ahead of the wall clock. It is short, because each new leader skips the rest of
 * a window, and repeated failovers must not accumulate drift.
 */
const MIN_WINDOW_MS = 500;

/** Consecutive timestamps. They may run over into the next millisecond. */
export interface TimestampRange {
  readonly physicalMs: number;
  readonly logical: number;
}

/** Invariant: neither the clock's time nor the next timestamp ever decreases, and requests do not advance the time. */
export class HybridClock {
  /** The clock's time: the wall clock's, unless that has stepped back or `skipTo` has passed it. */
  #timeMs = 0;
  #wallMs = 0;
  #monotonicMs: number | undefined;
  /** With `#logical`, the next timestamp. Invariant: 0 <= logical < PER_MS. */
  #physicalMs = 0;
  #logical = 0;

  /** Advances the clock. */
  advance(wallMs: number, monotonicMs: number): void {
    const passedMs = monotonicMs - (this.#monotonicMs ?? monotonicMs);
    this.#monotonicMs = monotonicMs;
    this.#wallMs = wallMs;
    this.skipTo(Math.max(wallMs, this.#timeMs + passedMs * CATCH_UP_RATE));
  }

  /** Nothing below `ms` is allocated from now on. */
  skipTo(ms: number): void {
    this.#timeMs = Math.max(this.#timeMs, ms);
    if (this.#timeMs < this.#physicalMs + 1) return;
    this.#physicalMs = Math.floor(this.#timeMs);
    this.#logical = 0;
  }

  /** The millisecond in which the next `count` timestamps would end. */
  lastMsOf(count: number): number {
    return this.#physicalMs + Math.floor((this.#logical + count - 1) / PER_MS);
  }

  /** Whether the clock has advanced enough for `count` more timestamps. */
  hasCapacityFor(count: number): boolean {
    return this.lastMsOf(count) <= this.#timeMs + MAX_AHEAD_MS;
  }

  /** Where a window that begins now should end. */
  windowEndMs(): number {
    return Math.ceil(Math.max(this.#wallMs + WINDOW_MS, this.#physicalMs + MIN_WINDOW_MS));
  }

  /**
   * Checks nothing. The caller must ensure `hasCapacityFor(count)`, and that `lastMsOf(count)` is below the persisted
   * window's end, where the next leader starts.
   */
  take(count: number): TimestampRange {
    const first = { physicalMs: this.#physicalMs, logical: this.#logical };
    this.#physicalMs += Math.floor((this.#logical + count) / PER_MS);
    this.#logical = (this.#logical + count) % PER_MS;
    return first;
  }
}
