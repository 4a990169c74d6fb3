/** Support for quiescing: lets a host stop ticking an idle peer, and later resume it as if the ticks had happened. */
import { isJoint } from "./tracker.js";
import type { Peer } from "./peer.js";
import type { PeerId } from "./types.js";

/**
 * Whether nothing is pending: all entries are stored, committed and applied, and no read, transfer or membership change
 * is in progress.
 */
export function isSettled(r: Peer): boolean {
  const { log, tracker } = r;
  const last = log.lastIndex();
  return (
    log.committed === last &&
    log.applied === last &&
    log.unstable.entries.length === 0 &&
    log.unstable.snapshot === undefined &&
    r.msgs.length === 0 &&
    r.msgsAfterAppend.length === 0 &&
    r.reads.isEmpty &&
    r.postponedReads.length === 0 &&
    r.readStates.length === 0 &&
    r.leadTransferee === 0 &&
    r.pendingConfIndex <= log.applied &&
    !isJoint(tracker.conf) &&
    !tracker.conf.autoLeave
  );
}

/** On a leader, whether a follower is known to have the whole log, with nothing in flight to it. */
export function isFollowerSettled(r: Peer, id: PeerId): boolean {
  const pr = r.tracker.get(id);
  return pr?.state === "replicate" && pr.match === r.log.lastIndex() && pr.inflights.count === 0;
}

/** Whether these peers are a majority of the voters; never in a joint configuration. */
export function isMajority(r: Peer, ids: ReadonlySet<PeerId>): boolean {
  const { conf } = r.tracker;
  if (isJoint(conf)) return false;
  let count = 0;
  for (const id of conf.voters) if (ids.has(id)) count++;
  return count > conf.voters.length / 2;
}

/** Whether the next tick lets this peer campaign. */
export function isElectionDue(r: Peer): boolean {
  return r.state !== "leader" && r.electionElapsed + 1 >= r.randomizedElectionTimeout && r.isPromotable();
}

/**
 * Resumes a quiesced peer. A follower has not heard from its leader for `ticks`. A leader sent its last heartbeat
 * `ticks` ago, and starts a new quorum check with all followers inactive. The peer must have been settled and untouched
 * since.
 */
export function resume(r: Peer, ticks: number): void {
  r.ticks += ticks;
  if (r.state !== "leader") {
    r.electionElapsed = ticks;
    return;
  }
  r.electionElapsed = 0;
  r.heartbeatElapsed = ticks;
  r.lease?.void();
  for (const pr of r.tracker.members) if (pr.id !== r.id) pr.recentActive = false;
}
