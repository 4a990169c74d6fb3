/**
 * The rules of a region's history time (docs/internals/history.md). Pure. Apply follows them, so changing one needs a
 * feature level.
 */
import type { HistoryClock } from "../../format/region-record.js";

/** Clocks that differ by more than this are wrong. */
export const CLOCK_SKEW_MS = 60_000;
/** A shorter jump is never taken back: the history time waits for the clock instead. */
const MIN_SKIP_MS = 600_000;
/** For how long after a jump no version is deleted for its age, so that a wrong clock can be corrected first. */
const SETTLE_MS = 3_600_000;
/** How far ahead a region's first time may turn out to be, if its region time is as wrong. */
const FIRST_SKIP_MS = 2 * 86_400_000;

/** `timestamp`: the region's time, which began at a wall time and has never gained on the true time since. */
export function startedAt(timeMs: number, timestamp: number): HistoryClock {
  return { timeMs, skippedFromMs: Math.min(timestamp, timeMs - FIRST_SKIP_MS), skippedUntilMs: timeMs, settledAtMs: 0 };
}

/** `elapsedMs`: the region time that has passed since the clock was last set. */
export function raisedTo(clock: HistoryClock, timeMs: number, elapsedMs = 0): HistoryClock {
  if (timeMs <= clock.timeMs) return clock;
  const { skippedFromMs, skippedUntilMs, settledAtMs } = clock;
  const expectedMs = clock.timeMs + elapsedMs;
  return timeMs - expectedMs > MIN_SKIP_MS
    ? { timeMs, skippedFromMs: expectedMs, skippedUntilMs: timeMs, settledAtMs: timeMs + SETTLE_MS }
    : { timeMs, skippedFromMs, skippedUntilMs, settledAtMs };
}

export const isSettled = ({ timeMs, settledAtMs }: HistoryClock): boolean => timeMs >= settledAtMs;

/**
 * Whether a wall time shows that the last jump was wrong. Only then does the history time fall, and only to a time that
 * it has skipped. Any other wall time that is behind is itself taken for wrong.
 */
export function isCorrectedBy({ skippedFromMs, skippedUntilMs }: HistoryClock, wallMs: number): boolean {
  return wallMs >= skippedFromMs - CLOCK_SKEW_MS && wallMs < skippedUntilMs - MIN_SKIP_MS;
}

export function correctedTo({ skippedFromMs }: HistoryClock, wallMs: number): HistoryClock {
  const timeMs = Math.max(wallMs, skippedFromMs);
  return { timeMs, skippedFromMs, skippedUntilMs: timeMs, settledAtMs: 0 };
}
