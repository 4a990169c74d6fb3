/** Classifies the error of one attempt, so that the sender knows whether and where to retry. Pure. */
import type { ErrorCode, RheaError } from "@rhea/common";

/**
 * - `not-leader`: the peer is there, another one leads (perhaps with a hint).
 * - `absent`: the store has no such peer.
 * - `moved`: the region's range or members changed; the error may carry the current ones.
 * - `busy`: retry on the same store, with a long backoff.
 * - `full`: the leader's disk is full. Retry later: it transfers its leaderships and then redirects.
 * - `again`: certainly not applied; retry after a backoff.
 * - `unreachable`: this replica cannot serve now; another one may.
 * - `final`: not retried; the caller gets the error.
 */
export type RetryDecision = "not-leader" | "absent" | "moved" | "busy" | "full" | "again" | "unreachable" | "final";

export function classifyError(code: ErrorCode): RetryDecision {
  switch (code) {
    case "NOT_LEADER":
    case "LEADER_NOT_AVAILABLE":
      return "not-leader";
    case "REGION_NOT_FOUND":
      return "absent";
    case "EPOCH_NOT_MATCH":
    case "KEY_NOT_IN_REGION":
      return "moved";
    case "SERVER_BUSY":
    case "VERSION_UNSUPPORTED": // until an upgrade has reached every process
      return "busy";
    case "DISK_FULL":
      return "full";
    case "PROPOSAL_DROPPED":
    case "STALE_COMMAND":
    case "CONF_CHANGE_BUSY":
    case "TRANSFER_FAILED":
      return "again";
    case "UNAVAILABLE":
    case "SHUTTING_DOWN":
    case "DEADLINE_EXCEEDED":
    case "CANCELLED":
    case "CORRUPTION":
    case "DISK_FAILED":
    case "DISK_LOST":
    case "STALE_IDENTITY":
    case "CLUSTER_MISMATCH":
      return "unreachable";
    default:
      return "final";
  }
}

/**
 * As {@link classifyError}, but a read can be retried anywhere, so an error that only shows a broken replica is not
 * final.
 */
export function classifyReadError(code: ErrorCode): RetryDecision {
  return code === "OPERATION_REFUSED" || code === "INTERNAL" ? "unreachable" : classifyError(code);
}

/**
 * The error code of a call that timed out. The last attempt's code is used if it names the cause better than
 * DEADLINE_EXCEEDED. Watches and locks outlast an outage only for the codes in their `RETRYABLE` sets
 * (watch/retries.ts, locks/lock.ts).
 */
export function timeoutCode(last: ErrorCode | undefined): ErrorCode {
  switch (last) {
    case "DISK_FULL":
    case "LEADER_NOT_AVAILABLE":
    case "VERSION_UNSUPPORTED":
      return last;
    // No store has a healthy replica; the region is unavailable until one is repaired or replaced.
    case "CORRUPTION":
    case "OPERATION_REFUSED":
    case "INTERNAL":
      return "LEADER_NOT_AVAILABLE";
    default:
      return "DEADLINE_EXCEEDED";
  }
}

/**
 * Whether a write that failed with this code may have been applied. A rejection before the proposal or at apply is
 * definite; a store that stops, times out or fails may already have proposed the write.
 */
export function isAmbiguous(code: ErrorCode): boolean {
  if (code === "CLUSTER_MISMATCH") return false; // rejected in the handshake, before any operation was read
  const decision = classifyError(code);
  return decision === "unreachable" || code === "SESSION_EXPIRED" || code === "INTERNAL";
}

/** Whether a failed route lookup is not worth retrying. */
export function isFinalForLookup(error: RheaError): boolean {
  // CLUSTER_MISMATCH: another cluster has PD's old address, and the new one may be learned soon.
  const isRepeated =
    error.code === "DEADLINE_EXCEEDED" || error.code === "CANCELLED" || error.code === "CLUSTER_MISMATCH";
  return !error.retryable && !isRepeated;
}
