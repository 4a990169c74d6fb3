/** Deduplicates and rate-limits status writes. */
import type { ReconcilerState } from "../reconciler-state.js";
import { isSubset } from "../subset.js";
import { withoutNumbers } from "../without-numbers.js";

/** Minimum interval between writes that change only counters. */
const COUNTS_EVERY_MS = 5_000;
/** Counters that change all the time. */
const COUNTS: ReadonlySet<string> = new Set([
  "leaders",
  "regions",
  "pendingPeers",
  "drainedRatio",
  "regionsPerStore",
  "lagSeconds",
]);
const TEXTS: ReadonlySet<string> = new Set(["message", "proof", "reason", "nextTryAt", "caExpiresAt", "nextExpiryAt"]);

/**
 * Returns whether `status` should be written over `live`. A settled cluster's status is equal and needs no write; where
 * only counts and the numbers in texts differ, it can wait.
 *
 * @param name kind and name, under which the last write is remembered
 */
export function needsWrite(
  reconcilerState: ReconcilerState,
  name: string,
  status: object,
  live: object | undefined,
  nowMs: number,
): boolean {
  const text = JSON.stringify(status);
  const last = reconcilerState.statuses.get(name);
  // A subset of the live status may have dropped a field. To notice that, compare with the last write, or if none is
  // remembered, in the other direction too.
  const isSame = isSubset(status, live) && (last === undefined ? isSubset(live, status) : last.text === text);
  if (isSame) return false;
  const canWait =
    live !== undefined && last !== undefined && withoutCounters(status) === withoutCounters(JSON.parse(last.text));
  return !(canWait && isSubset(JSON.parse(last.text), live) && nowMs - last.atMs < COUNTS_EVERY_MS);
}

/** Call it only after the write has succeeded, because `needsWrite` takes this text for what the API server has. */
export function rememberWrite(reconcilerState: ReconcilerState, name: string, status: object, nowMs: number): void {
  reconcilerState.statuses.set(name, { text: JSON.stringify(status), atMs: nowMs });
}

/** The text of a status without its counts. */
function withoutCounters(status: unknown): string {
  return JSON.stringify(status, (key, value: unknown) => {
    if (COUNTS.has(key) && typeof value === "number") return 0;
    if (TEXTS.has(key) && typeof value === "string") return withoutNumbers(value);
    return value;
  });
}
