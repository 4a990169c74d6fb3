// Maps the error of a failed call to its outcome in the audit log.

import type { AuditResult, ErrorCode, RheaError } from "@rhea/common";

/** Errors after which the call has had no effect and the client retries it. Only its final outcome is recorded. */
const RETRIED: ReadonlySet<ErrorCode> = new Set([
  "NOT_LEADER",
  "PD_NOT_LEADER",
  "LEADER_NOT_AVAILABLE",
  "REGION_NOT_FOUND",
  "EPOCH_NOT_MATCH",
  "KEY_NOT_IN_REGION",
  "PROPOSAL_DROPPED",
  "STALE_COMMAND",
  "SERVER_BUSY",
  "NOT_BOOTSTRAPPED",
]);
/** Errors that can interrupt a call at any point. Its outcome is unknown unless `maybeApplied` says otherwise. */
const INTERRUPTED: ReadonlySet<ErrorCode> = new Set([
  "UNAVAILABLE",
  "DEADLINE_EXCEEDED",
  "CANCELLED",
  "SHUTTING_DOWN",
  "DISK_FAILED",
  "INTERNAL",
]);

/** Undefined if the attempt deserves no line. The message is left out, because a procedure's can quote values. */
export function resultOfFailure({ code, details }: RheaError): AuditResult | undefined {
  if (details.maybeApplied ?? INTERRUPTED.has(code)) return { outcome: "unknown", code };
  return RETRIED.has(code) ? undefined : { outcome: code === "PERMISSION_DENIED" ? "denied" : "failed", code };
}
