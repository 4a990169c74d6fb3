/** Whether a new peer is getting anywhere, by what its leader reports. Pure. */
import type { PeerProgress } from "@rhea/proto";

/** The best that a peer has reached. Only to beat it counts: a snapshot that begins again and again, or a lag that grows, is no headway. */
export interface Headway {
  readonly snapshotBytes: number;
  /** Entries behind the leader; Infinity while it has none. */
  readonly lag: number;
  /** When one of them was last beaten, monotonic ms. */
  readonly atMs: number;
}

export const NO_HEADWAY: Headway = { snapshotBytes: 0, lag: Infinity, atMs: -Infinity };

/** Takes one report in. */
export function nextHeadway(best: Headway, peerId: number, progress: readonly PeerProgress[], nowMs: number): Headway {
  const own = progress.find((peer) => peer.peerId === peerId);
  if (own === undefined) return best;
  const lag = own.match === 0 ? Infinity : progress.reduce((most, { match }) => Math.max(most, match), 0) - own.match;
  if (own.snapshotBytes <= best.snapshotBytes && lag >= best.lag) return best;
  return { snapshotBytes: Math.max(own.snapshotBytes, best.snapshotBytes), lag: Math.min(lag, best.lag), atMs: nowMs };
}
