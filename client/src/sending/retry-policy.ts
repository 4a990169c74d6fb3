/** What an error of one attempt means for the operation. Pure. */
import type { ErrorCode, RheaError } from "@rhea/common";

/**
 * - `not-leader`: the peer is there, another one leads (perhaps with a hint).
 * - `absent`: the store has no such peer.
 * - `moved`: the region's range or members changed; the error may carry the current ones.
 * - `busy`: the same store again, later, and later still while it has too much to do.
 * - `full`: the same store again, later: it gives its leaderships to one that has room, and then names that.
 * - `again`: the same region again, later: certainly not applied.
 * - `unreachable`: this replica cannot serve at the moment; another one may.
 * - `final`: the caller's business.
 */
export type Verdict = "not-leader" | "absent" | "moved" | "busy" | "full" | "again" | "unreachable" | "final";

/** Judges the code of an attempt's error. */
export function judge(code: ErrorCode): Verdict {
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
 * Judges the code of a read's attempt. A read may be repeated anywhere, so what only says that this replica is broken is not the caller's
 * business.
 */
export function judgeRead(code: ErrorCode): Verdict {
  return code === "OPERATION_REFUSED" || code === "INTERNAL" ? "unreachable" : judge(code);
}

/**
 * The code of a call whose time ran out after `last` was the answer of the last attempt: where that names a state of the cluster that may pass,
 * it says more than that time ran out.
 */
export function codeAtTheEnd(last: ErrorCode | undefined): ErrorCode {
  switch (last) {
    case "DISK_FULL":
    case "LEADER_NOT_AVAILABLE":
    case "VERSION_UNSUPPORTED":
      return last;
    // Whoever is asked has no sound replica of the region: it can be served again once one is repaired or replaced.
    case "CORRUPTION":
    case "OPERATION_REFUSED":
    case "INTERNAL":
      return "LEADER_NOT_AVAILABLE";
    default:
      return "DEADLINE_EXCEEDED";
  }
}

/**
 * Whether a store that answers a write with this code may have applied it all the same, where the error itself does not say so.
 * The refusals before the log and at apply are certain; a store that stops, times out or breaks has perhaps proposed it already.
 */
export function leavesDoubt(code: ErrorCode): boolean {
  if (code === "CLUSTER_MISMATCH") return false; // refused at the hello: not one operation was looked at
  const verdict = judge(code);
  return verdict === "unreachable" || code === "SESSION_EXPIRED" || code === "INTERNAL";
}

/** Errors of a lookup that no repetition mends. */
export function isFinalForLookup(error: RheaError): boolean {
  // Another cluster has taken PD's address: where ours is now may be heard of in a moment.
  const isRepeated =
    error.code === "DEADLINE_EXCEEDED" || error.code === "CANCELLED" || error.code === "CLUSTER_MISMATCH";
  return !error.retryable && !isRepeated;
}
