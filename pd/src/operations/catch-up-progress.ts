/** Tracks whether a new peer is catching up, so that its operation times out only when the peer stalls. Pure. */
import type { PeerProgress } from "@rhea/proto";

/**
 * A peer's best position so far. Only an improvement counts as progress: a restarting snapshot or a growing lag does
 * not.
 */
export interface CatchUpProgress {
  readonly snapshotBytes: number;
  /** Entries behind the leader; Infinity while it has none. */
  readonly lag: number;
  /** Monotonic time of the last improvement. */
  readonly atMs: number;
}

export const NO_PROGRESS: CatchUpProgress = { snapshotBytes: 0, lag: Infinity, atMs: -Infinity };

/** Updates the best position from a leader's report. */
export function nextProgress(
  best: CatchUpProgress,
  peerId: number,
  progress: readonly PeerProgress[],
  nowMs: number,
): CatchUpProgress {
  const own = progress.find((peer) => peer.peerId === peerId);
  if (own === undefined) return best;
  const lag = own.match === 0 ? Infinity : progress.reduce((most, { match }) => Math.max(most, match), 0) - own.match;
  if (own.snapshotBytes <= best.snapshotBytes && lag >= best.lag) return best;
  return { snapshotBytes: Math.max(own.snapshotBytes, best.snapshotBytes), lag: Math.min(lag, best.lag), atMs: nowMs };
}
