/**
 * The log compaction policy: how far a group's log may be truncated without forcing snapshots on live followers.
 * `LogTruncator` applies it.
 */
import type { PeerId, ProgressStatus, RaftStatus } from "../../core/types.js";
import type { PeerActivity } from "../messages/peer-activity.js";
import type { OutgoingSnapshots } from "./outgoing-snapshots.js";

/** A follower that is silent for this long no longer delays truncation. */
const PINS_LOG_FOR_MS = 30_000;

/** A follower as its leader sees it. */
export interface Follower extends ProgressStatus {
  /**
   * The snapshot that it is receiving or catching up after. `bytes` is the extra log to retain for it; undefined while
   * the snapshot is being saved.
   */
  readonly delivery?: { readonly index: number; readonly bytes: number | undefined };
}

/** All indexes are of one group's log. */
export interface TruncationInput {
  readonly truncatedIndex: number;
  /** The state machine's storage holds everything up to here, durably. */
  readonly durableIndex: number;
  readonly liveBytes: number;
  readonly maxEntries: number;
  readonly maxBytes: number;
  /** On a leader: the progress of the other members that were heard from recently. */
  readonly followers: readonly Follower[] | undefined;
  /** On a follower: where its leader's log begins, according to the last heartbeat. */
  readonly leaderTruncatedIndex: number;
}

/** A follower whose leader has not truncated retains up to this multiple of the limits. */
const FOLLOWER_SLACK = 2;
/**
 * For a follower that is receiving a snapshot, the leader retains up to this multiple of the limits, plus the
 * snapshot's size.
 */
const SNAPSHOT_SLACK = 4;
/** Until a snapshot's size is known, it is assumed to be this multiple of the byte limit. */
const UNSAVED_SLACK = 16;

/**
 * Returns the index up to which the log may be truncated; not above `truncatedIndex` when there is nothing to truncate.
 * A leader keeps what its live followers lack, up to the limits; a follower keeps what its leader keeps, so that it can
 * take over without sending snapshots.
 */
export function truncationTarget(input: TruncationInput): number {
  const { durableIndex, truncatedIndex, liveBytes, followers, leaderTruncatedIndex, maxEntries, maxBytes } = input;
  const isOver = (slack: number) => durableIndex - truncatedIndex > maxEntries * slack || liveBytes > maxBytes * slack;
  if (followers === undefined)
    return isOver(FOLLOWER_SLACK) ? durableIndex : Math.min(durableIndex, leaderTruncatedIndex);
  // Over the limit, abandon only followers that lack more than half of the log; the others are about to catch up.
  // Abandon a snapshot's receiver only when another snapshot is cheaper than the log, or it would need the next one as
  // soon as it has this one.
  const middle = (durableIndex + truncatedIndex) / 2;
  let target = durableIndex;
  for (const { match, pendingSnapshot, state, delivery } of followers) {
    const needed = Math.max(match, pendingSnapshot, delivery?.index ?? 0);
    let slack = state === "snapshot" || delivery !== undefined ? SNAPSHOT_SLACK : 1;
    if (delivery !== undefined) slack += delivery.bytes === undefined ? UNSAVED_SLACK : delivery.bytes / maxBytes;
    if (needed >= middle || !isOver(slack)) target = Math.min(target, needed);
  }
  return target;
}

/** What a leader knows of its followers, beside its core. */
interface LeaderState {
  readonly self: PeerId;
  readonly activity: PeerActivity;
  readonly outgoingSnapshots: OutgoingSnapshots;
  /** Whether its disk has space for more log than usual. */
  readonly hasSpace: boolean;
}

/**
 * Returns the followers to retain log for: those that were recently active, may still be starting, or are receiving a
 * snapshot.
 */
export function liveFollowers(
  status: RaftStatus,
  { self, activity, outgoingSnapshots, hasSpace }: LeaderState,
): Follower[] {
  const live: Follower[] = [];
  outgoingSnapshots.forgetCaughtUp(status.commit, status);
  for (const [peerId, progress] of status.progress) {
    if (peerId === self) continue;
    const delivery = outgoingSnapshots.of(peerId, status.term);
    const isActive = progress.recentActive || !activity.isInactiveFor(peerId, PINS_LOG_FOR_MS);
    if (!isActive && delivery?.isSent !== false) continue;
    if (delivery === undefined) live.push(progress);
    else live.push({ ...progress, delivery: { index: delivery.index, bytes: hasSpace ? delivery.totalBytes : 0 } });
  }
  return live;
}
