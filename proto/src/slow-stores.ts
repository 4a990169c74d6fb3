/** What stores, PD and status displays share about slow stores. */

/** An I/O takes up to three event-loop iterations, and a timer is late by half of one on average. */
const LAGS_PER_IO = 6;

/** The part of an I/O's duration that a lagging event loop does not explain. */
export function withoutLoopLag(durationMs: number, loopLagMs: number): number {
  return Math.max(0, durationMs - LAGS_PER_IO * loopLagMs);
}

const DESCRIPTIONS = new Map([
  ["disk_stalled", "stalled disk"],
  ["cpu", "slow CPU"],
]);

/** Turns a non-empty `StoreInfo.slowCause` into words, such as "slow disk". */
export function describeSlowCause(cause: string): string {
  return DESCRIPTIONS.get(cause) ?? `slow ${cause}`;
}
