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
