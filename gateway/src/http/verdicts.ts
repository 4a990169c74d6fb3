/** What an error code means for a caller's next step. Problems carry this, so that no client needs a table of codes. */
import { ERROR_CODES, isErrorCode } from "@rhea/common";

/** What became of a write. A proxy may have sent copies of an attempt to several gateways, so the scope matters. */
export const OUTCOMES = {
  final: "This is the request's result, so no attempt with the same Idempotency-Key has changed anything.",
  invalid: "Its content is refused, so neither this attempt nor a proxy's copy of it has changed anything.",
  refused: "This attempt has changed nothing, but a proxy's copy of it may have.",
  partial: "A part of the write was applied, or may have been, and the rest is refused.",
  unknown: "The write may have been applied, or may still be.",
} as const;

export type Outcome = keyof typeof OUTCOMES;

/** Results that a store records for a write, so that every attempt gets the same. */
const RECORDED = new Set(["NOT_FOUND", "CONDITION_FAILED", "LOCK_HELD", "LOCK_LOST", "SEQUENCE_EXHAUSTED"]);

/** These do not depend on the gateway that gets the request. */
const INVALID = new Set([
  "INVALID_ARGUMENT",
  "KEY_TOO_LARGE",
  "VALUE_TOO_LARGE",
  "BATCH_TOO_LARGE",
  "POLICY_VIOLATION",
]);

/** These end one call, but a new request has a new deadline. */
const TIMEOUTS = ["REQUEST_TIMEOUT", "DEADLINE_EXCEEDED", "CANCELLED"];

/** Faults of one gateway or server. To a caller they are an outage, and its next request may reach another. */
const FAULTS = [
  "INTERNAL",
  "INVALID_CONFIG",
  "CLUSTER_MISMATCH",
  "PD_RECORDS_LOST",
  "CORRUPTION",
  "DISK_FAILED",
  "DISK_LOST",
  "STALE_IDENTITY",
];

export function outcomeOf(code: string, maybeApplied: boolean): Outcome {
  if (maybeApplied || code === "IDEMPOTENCY_KEY_EXPIRED") return "unknown";
  if (RECORDED.has(code)) return "final";
  return INVALID.has(code) ? "invalid" : "refused";
}

/** Whether the same request may soon succeed. */
export function isTemporary(code: string): boolean {
  if (TIMEOUTS.includes(code) || FAULTS.includes(code)) return true;
  return isErrorCode(code) && ERROR_CODES[code].retryable && code !== "DISK_FULL";
}
