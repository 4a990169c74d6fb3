/**
 * The rules for creating and restarting a peer, given its lifecycle in the log: live, destroyed (a tombstone) or
 * `condemned` (marked corrupt).
 */
import { RheaError } from "@rhea/common";
import type { PeerId } from "../core/types.js";
import type { GroupLifecycle, GroupLog, LogRecord } from "../log/api.js";
import type { GroupOptions } from "./api.js";
import { repeatedId } from "./members/peer-ids.js";

export interface LogStart {
  readonly index: number;
  readonly term: number;
}

/**
 * The log of a group's initial peers starts after this position. Later peers start at 0, and so get a snapshot, which
 * also carries the membership. In a group without snapshots, all peers start at 0. `StatePersistence` also assumes
 * index 1 when it decides that a log was never truncated.
 */
const DEFAULT_START: LogStart = { index: 1, term: 1 };

/**
 * Refuses members that would make several processes act as one peer, each with a quorum of its own.
 * @throws RheaError INVALID_ARGUMENT
 */
export function requireDistinctPeers({ groupId, peerId, peers, confState }: GroupOptions, storeId: number): void {
  const refuse = (why: string): RheaError =>
    new RheaError("INVALID_ARGUMENT", `group ${groupId}: ${why}: each member needs its own peer ID`);
  const repeated =
    repeatedId(peers.map((peer) => peer.peerId)) ?? repeatedId([...confState.voters, ...confState.learners]);
  if (repeated !== undefined) throw refuse(`peer ${repeated} is named twice`);
  const listedOn = peers.find((peer) => peer.peerId === peerId)?.storeId ?? 0;
  if (listedOn !== 0 && listedOn !== storeId)
    throw refuse(`peer ${peerId} is to run on store ${storeId}, but is listed on store ${listedOn}`);
}

/** Returns the position after which a new peer's log begins, unless its creator says otherwise. */
export function defaultStart({ confState, stateMachine }: GroupOptions): LogStart {
  const isFirst = confState.voters.length > 0 && stateMachine.onSnapshotSave !== undefined;
  return isFirst ? DEFAULT_START : { index: 0, term: 0 };
}

/** Returns a peer's applied index at startup. The default start position counts as applied, because it has no entry. */
export function appliedAtStart({ truncatedIndex }: GroupLog, { applied = 0, snapshots }: GroupOptions): number {
  // The real index comes from the snapshot that is loaded at startup.
  if (snapshots !== undefined) return truncatedIndex;
  return applied === 0 && truncatedIndex === DEFAULT_START.index ? DEFAULT_START.index : applied;
}

/**
 * Returns the records that create a peer, or undefined if it already exists.
 * @throws RheaError CORRUPTION for a peer marked corrupt, ALREADY_EXISTS when another peer lives here,
 *   OPERATION_REFUSED for a peer id at or below a destroyed one.
 */
export function createdRecords(
  lifecycle: GroupLifecycle | undefined,
  groupId: number,
  peerId: PeerId,
  { index, term }: LogStart,
): LogRecord[] | undefined {
  if (lifecycle?.state === "condemned") {
    const advice = "remove the peer and add a new one";
    throw new RheaError("CORRUPTION", `group ${groupId} may not start here: ${lifecycle.reason}; ${advice}`);
  }
  if (lifecycle?.state === "live") {
    if (lifecycle.peerId === peerId) return undefined;
    throw new RheaError("ALREADY_EXISTS", `group ${groupId} has peer ${lifecycle.peerId} here, not ${peerId}`);
  }
  if (lifecycle !== undefined && lifecycle.peerId >= peerId) {
    const why = `peer ${lifecycle.peerId} was destroyed here: a new peer needs a higher id than that`;
    throw new RheaError("OPERATION_REFUSED", `group ${groupId}, peer ${peerId}: ${why}`);
  }
  const created: LogRecord = { kind: "created", groupId, peerId, index, term };
  return term === 0
    ? [created]
    : [created, { kind: "hardState", groupId, hardState: { term, vote: 0, commit: index } }];
}

/**
 * Whether an incoming message may create a peer: not if the group is marked corrupt here, or that peer was destroyed.
 * After log damage the tombstone may lack the peer id. Then the message must have a newer `confVer`, or the old peer
 * could return without its vote.
 */
export function mayBeCreated(lifecycle: GroupLifecycle | undefined, peerId: PeerId, confVer: number): boolean {
  if (lifecycle?.state === "condemned") return false;
  if (lifecycle?.state === "destroyed" && lifecycle.peerId === 0) return confVer > lifecycle.confVer;
  return lifecycle?.state !== "destroyed" || lifecycle.peerId < peerId;
}

/**
 * Says why a peer with this applied index must not participate: a state machine beyond its log, or a log that misses
 * entries, could forget what it acknowledged. Undefined if it may.
 */
export function whyAppliedDoesNotFit(log: GroupLog, applied: number): string | undefined {
  if (log.pendingInstall !== undefined) return undefined;
  const { truncatedIndex, lastIndex } = log;
  if (applied >= truncatedIndex && applied <= lastIndex) return undefined;
  return `applied index ${applied} is not within its log (${truncatedIndex} to ${lastIndex})`;
}

/**
 * Wraps a delayed start so that an exception fails the peer, since the caller of `createGroup` can no longer catch it.
 */
export function deferredStart(peer: { fail(error: RheaError): void }, begin: () => void): () => void {
  return () => {
    try {
      begin();
    } catch (error) {
      peer.fail(RheaError.from(error));
    }
  };
}
