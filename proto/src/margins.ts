/** How far a restore or a forced recovery moves counters, to pass the numbers that lost writes may have used. */

/** Watch positions hold twice the revision, which must stay a safe integer while writes continue. */
export const MAX_RAISED_REVISION = 2 ** 51;

/** The assumed highest rates of use. A counter that rose faster may issue a number a second time. */
const PER_SECOND = { revision: 1_000_000, sequence: 10_000 } as const;
/** Allows for clock error. A restore must also pass the margins of recoveries that its backup has missed. */
const EXTRA_SECONDS = { restore: 3_600, recovery: 300 } as const;

/** What to add to revisions and sequences whose last known values are `elapsedMs` old. A negative age counts as 0. */
export function defaultMargins(
  elapsedMs: number,
  purpose: "restore" | "recovery" = "restore",
): { readonly revision: number; readonly sequence: number } {
  const seconds = Math.ceil(Math.max(0, elapsedMs) / 1_000) + EXTRA_SECONDS[purpose];
  return { revision: PER_SECOND.revision * seconds, sequence: PER_SECOND.sequence * seconds };
}

/** The start of 2026, before the first release. */
const CLOCK_REVISION_EPOCH_MS = 1_767_225_600_000;

/**
 * A revision for data whose age or last revision is unknown. It grows with the clock at the assumed highest rate, so it
 * passes what an earlier load of the same data has issued.
 */
export function clockRevision(nowMs: number): number {
  return defaultMargins(nowMs - CLOCK_REVISION_EPOCH_MS).revision;
}

/** How far ahead of its own clock a gateway lets an idempotency key be dated. */
export const MAX_KEY_AHEAD_MS = 60_000;

/**
 * The `repeatsBefore` of a closed cluster that takes over data of the time `pointMs`. Writes in that data may be dated
 * later, by a clock that is ahead. If the two clusters' clocks agree, new writes are not refused.
 */
export function repeatsBefore(pointMs: number, nowMs: number): number {
  return Math.floor(Math.min(Math.max(pointMs, nowMs), Math.min(pointMs, nowMs) + MAX_KEY_AHEAD_MS));
}
