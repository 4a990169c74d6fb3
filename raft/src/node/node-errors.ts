/**
 * The errors a node responds with; messages name the group and what to do.
 *
 * An error for a proposal that may still commit must set `maybeApplied`. Without it, callers conclude that the write
 * was not applied and is safe to repeat.
 */
import { RheaError } from "@rhea/common";
import type { PeerId } from "../core/types.js";
import type { PeerLocation } from "./group-host.js";

/** The retry delay that SERVER_BUSY suggests. */
const RETRY_AFTER_MS = 50;

/** This peer does not lead. */
export function notLeader(groupId: number, leader: PeerLocation): RheaError {
  const place = leader.address === undefined ? `on store ${leader.storeId}` : `at ${leader.address}`;
  const where = leader.peerId === 0 ? "its leader is unknown" : `peer ${leader.peerId} ${place} is`;
  const details = { regionId: groupId, ...(leader.peerId === 0 ? {} : { leader }) };
  return new RheaError("NOT_LEADER", `group ${groupId}: this peer is not the leader, ${where}`, { details });
}

/** Leadership was lost with the proposal in the log. */
export function leadershipLost(groupId: number, leader: PeerLocation): RheaError {
  const details = { regionId: groupId, maybeApplied: true, ...(leader.peerId === 0 ? {} : { leader }) };
  const message = `group ${groupId}: leadership was lost before the entry committed: it may still be applied`;
  return new RheaError("NOT_LEADER", message, { details });
}

/** Too many requests are pending. */
export function busy(groupId: number, why: string): RheaError {
  const details = { regionId: groupId, retryAfterMs: RETRY_AFTER_MS };
  return new RheaError("SERVER_BUSY", `group ${groupId}: ${why}: retry later`, { details });
}

/** One entry's data is more than a message can carry. */
export function tooLarge(groupId: number, bytes: number, maxBytes: number): RheaError {
  const why = `a proposal has ${bytes} bytes, at most ${maxBytes} are allowed: split it`;
  return new RheaError("BATCH_TOO_LARGE", `group ${groupId}: ${why}`, { details: { regionId: groupId } });
}

/** No leader is known to ask. */
export function noLeader(groupId: number, what: string): RheaError {
  return new RheaError("LEADER_NOT_AVAILABLE", `group ${groupId}: ${what}: no leader is responding, retry later`, {
    details: { regionId: groupId },
  });
}

/** A read has its index, but this peer did not apply that far in time. */
export function notApplied(groupId: number): RheaError {
  const why = "this peer cannot catch up with its leader: ask another one, or retry later";
  return new RheaError("LEADER_NOT_AVAILABLE", `group ${groupId}: read: ${why}`, { details: { regionId: groupId } });
}

/** The peer does not serve: not yet, or not any more. */
export function notRunning(groupId: number, isStarting: boolean): RheaError {
  return isStarting ? noLeader(groupId, "this peer has not started yet") : closing(groupId);
}

/** The peer is going away. */
export function closing(groupId: number, maybeApplied = false): RheaError {
  return new RheaError("SHUTTING_DOWN", `group ${groupId}: this peer is shutting down: ask another one`, {
    details: { regionId: groupId, ...(maybeApplied ? { maybeApplied } : {}) },
  });
}

/** The error with which this peer stopped, for a proposal in the log that the others may still commit and apply. */
export function withMaybeApplied(error: RheaError): RheaError {
  return new RheaError(error.code, error.message, { cause: error, details: { ...error.details, maybeApplied: true } });
}

/** Another membership change has to end first. */
export function changeBusy(groupId: number): RheaError {
  return new RheaError("CONF_CHANGE_BUSY", `group ${groupId}: another membership change is in progress: retry later`, {
    details: { regionId: groupId },
  });
}

/** No voter is a suitable transfer target. */
export function noSuccessor(groupId: number): RheaError {
  const why = "no other voter is reachable and up to date: check its peers' progress";
  return new RheaError("TRANSFER_FAILED", `group ${groupId}: leadership cannot move: ${why}`, {
    details: { regionId: groupId },
  });
}

/** The target's process does not accept leadership. */
export function takesNoLeadership(groupId: number, peerId: PeerId, storeId: number): RheaError {
  const why = `the process of peer ${peerId} on store ${storeId} is shutting down, cannot be reached, is still loading, or is short of disk space: choose another`;
  return new RheaError("TRANSFER_FAILED", `group ${groupId}: leadership cannot move: ${why}`, {
    details: { regionId: groupId },
  });
}

/** A forced reset is not for a group that has a leader. */
export function hasLeader(groupId: number, { peerId, storeId }: PeerLocation): RheaError {
  const why = `peer ${peerId} on store ${storeId} leads it: change its peers there`;
  return new RheaError("OPERATION_REFUSED", `group ${groupId}: cannot force a reset of its peers: ${why}`, {
    details: { regionId: groupId, leader: { peerId, storeId } },
  });
}
