// Builds the appends, snapshots, commit announcements and heartbeats that a leader sends to its followers.

import { InvariantError } from "@rhea/common";
import { SnapshotTemporarilyUnavailableError } from "./errors.js";
import { payloadSize } from "./entry-size.js";
import { COMMIT_ANNOUNCEMENT, NO_ENTRIES } from "./message.js";
import { encodeReadSequence } from "./read-only.js";
import type { Lease } from "./lease.js";
import type { Progress } from "./progress.js";
import type { Peer } from "./peer.js";
import type { Entry, PeerId, Snapshot } from "./types.js";

/** Sends an append to a peer unless its flow is paused: entries it lacks, or none, to tell it the commit index. */
export function sendAppend(r: Peer, pr: Progress): void {
  maybeSendAppend(r, pr, true);
}

/**
 * The entries sent to the previous peer of a broadcast. Peers with the same next index and byte limit share the array.
 */
interface SharedBatch {
  next: number;
  maxBytes: number;
  entries: readonly Entry[];
  payload: number;
}

/**
 * Sends what a peer lacks, as entries or as a snapshot; returns whether anything was sent. `sendIfEmpty` allows an
 * append without entries. `sent` lets peers share: only between calls in which the log does not change.
 */
export function maybeSendAppend(r: Peer, pr: Progress, sendIfEmpty: boolean, sent?: SharedBatch): boolean {
  if (pr.isPaused) return false;
  const previous = pr.next - 1;
  const previousTerm = r.log.term(previous);
  // The peer needs entries that are compacted.
  if (previousTerm < 0) return maybeSendSnapshot(r, pr);
  const { inflights } = pr;
  // With a full window, send only empty appends, whose responses reveal whether the inflight messages were lost. If
  // only other groups fill the window, still send one small message at a time while an entry is uncommitted or the peer
  // has the whole log. Writes that need this peer then do not wait for other groups to catch up.
  const { isFull } = inflights;
  const maySendEntries = !isFull || (inflights.isEmpty && Math.max(pr.next, r.log.lastIndex()) > r.log.committed);
  const maxBytes = Math.min(
    r.config.maxSizePerMsg,
    Math.max(0, isFull ? inflights.reserveBytes : inflights.windowBytes),
  );
  const isShared = sent !== undefined && maySendEntries && sent.next === pr.next && sent.maxBytes === maxBytes;
  const entries = isShared ? sent.entries : maySendEntries ? r.log.entriesFrom(pr.next, maxBytes) : NO_ENTRIES;
  if (entries.length === 0 && !sendIfEmpty) return false;
  const payload = isShared ? sent.payload : payloadSize(entries);
  if (sent !== undefined && maySendEntries) {
    sent.next = pr.next;
    sent.maxBytes = maxBytes;
    sent.entries = entries;
    sent.payload = payload;
  }
  const commit = r.log.committed;
  r.send({ type: "app", to: pr.id, index: previous, logTerm: previousTerm, entries, commit });
  pr.sentEntries(entries.length, payload);
  if (!maySendEntries) pr.flowPaused = true;
  pr.sentCommit = commit;
  return true;
}

/**
 * Sends appends to all other peers. After a commit, an empty one goes only to peers that do not know that an urgent
 * entry is committed.
 */
export function broadcastAppend(r: Peer, isForCommit = false): void {
  const sent: SharedBatch = { next: 0, maxBytes: 0, entries: NO_ENTRIES, payload: 0 };
  for (const pr of r.tracker.members)
    if (pr.id !== r.id) maybeSendAppend(r, pr, !isForCommit || awaitsCommit(r, pr), sent);
}

/** Announces that `index` is committed to the peers that do not know it yet. */
export function announceCommit(r: Peer, index: number): void {
  if (index <= r.eagerCommitIndex) return;
  r.eagerCommitIndex = index;
  for (const pr of r.tracker.members) if (pr.id !== r.id) sendCommit(r, pr);
}

/** Like {@link announceCommit}, for the one peer whose read waits for `index`. */
export function announceCommitTo(r: Peer, id: PeerId, index: number): void {
  const pr = r.tracker.get(id);
  if (pr === undefined || index <= Math.max(r.eagerCommitIndex, pr.readIndex)) return;
  pr.readIndex = index;
  sendCommit(r, pr);
}

/** Whether a peer needs the commit index before the next append or heartbeat. */
export function awaitsCommit(r: Peer, pr: Progress): boolean {
  return pr.sentCommit < Math.max(r.eagerCommitIndex, pr.readIndex);
}

function sendCommit(r: Peer, pr: Progress): void {
  if (!awaitsCommit(r, pr)) return;
  const { index, term } = r.log.last();
  if (pr.state !== "replicate" || pr.isPaused || pr.next <= index) {
    sendAppend(r, pr);
    return;
  }
  // The peer has been sent the whole log and acknowledges those appends, so one more response would add nothing.
  pr.sentCommit = r.log.committed;
  r.send({ type: "app", to: pr.id, index, logTerm: term, commit: pr.sentCommit, context: COMMIT_ANNOUNCEMENT });
}

/**
 * Sends heartbeats to all other peers; they carry the newest pending read, so that each renews the proof for all of
 * them. The host takes a commit index of 0 to mean that the peer may not exist yet (node/messages/sending.ts).
 */
export function broadcastHeartbeat(r: Peer): void {
  const sequence = r.lease === undefined ? r.reads.lastPending : beginLeaseRound(r, r.lease);
  const context = sequence === 0 ? undefined : encodeReadSequence(sequence);
  for (const pr of r.tracker.members) {
    if (pr.id === r.id) continue;
    // Never beyond what the peer is known to have: the rest of its log may be another leader's.
    const commit = Math.min(pr.match, r.log.committed);
    r.send({ type: "heartbeat", to: pr.id, commit, context });
    pr.sentCommit = commit;
  }
}

/** Gives every round a number of its own, because each that a quorum answers renews the lease, reads or none. */
function beginLeaseRound(r: Peer, lease: Lease): number {
  const round = r.reads.nextSequence();
  r.reads.ack(r.id, round);
  lease.begin(round, r.ticks);
  return round;
}

function maybeSendSnapshot(r: Peer, pr: Progress): boolean {
  const to = pr.id;
  if (!pr.recentActive) {
    r.emit?.({ kind: "snapshotSkippedInactive", to });
    return false;
  }
  const snapshot = currentSnapshot(r);
  if (snapshot === undefined) {
    r.emit?.({ kind: "snapshotUnavailable", to });
    return false;
  }
  const { index, term } = snapshot.metadata;
  if (index === 0) throw new InvariantError(`peer ${r.id}: the log is compacted but the snapshot is empty`);
  r.emit?.({
    kind: "snapshotSent",
    firstIndex: r.log.firstIndex(),
    commit: r.log.committed,
    snapshot: { index, term },
    to,
    progress: pr.status(),
  });
  pr.becomeSnapshot(index);
  r.emit?.({ kind: "replicationPaused", to, progress: pr.status() });
  r.send({ type: "snap", to, snapshot });
  return true;
}

function currentSnapshot(r: Peer): Snapshot | undefined {
  try {
    return r.log.snapshot();
  } catch (error) {
    if (error instanceof SnapshotTemporarilyUnavailableError) return undefined;
    throw error;
  }
}
