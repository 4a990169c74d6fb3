/**
 * Decides whether learners have caught up enough to be promoted, or have stalled. Used by `ConfChanges` on the leader.
 */
import type { PeerId, RaftStatus } from "../../core/types.js";
import type { ChangeOptions, HostLimits } from "../api.js";
import type { OutgoingSnapshots } from "../snapshots/outgoing-snapshots.js";

/** Entries a learner may lack when it is made a voter. */
const DEFAULT_MARGIN = 1_000;
/** Election timeouts without progress after which a learner is abandoned. */
const DEFAULT_ELECTION_TIMEOUTS = 10;
/** A snapshot shows no progress while it is being saved or queued, so it gets this multiple of the timeout. */
const SNAPSHOT_TIMEOUT_FACTOR = 10;

interface Leader {
  readonly outgoingSnapshots: OutgoingSnapshots;
  silentMs(peerId: PeerId): number;
}

interface Watched {
  /** The highest match index and snapshot bytes so far. A transfer that keeps restarting is not progress. */
  match: number;
  bytes: number;
  /** Tick of the last progress. */
  sinceTick: number;
}

/** Watches the learners of one request. */
export class CatchUp {
  /** Ticks without progress after which a learner is abandoned. */
  readonly timeoutTicks: number;
  readonly #margin: number;
  readonly #electionMs: number;
  readonly #tickMs: number;
  readonly #watched = new Map<PeerId, Watched>();

  constructor({ tickMs, electionTicks }: HostLimits, options: ChangeOptions) {
    const { catchUpMargin = DEFAULT_MARGIN, catchUpTimeoutMs } = options;
    this.#margin = catchUpMargin;
    this.#tickMs = tickMs;
    this.#electionMs = tickMs * electionTicks;
    this.timeoutTicks =
      catchUpTimeoutMs === undefined ? DEFAULT_ELECTION_TIMEOUTS * electionTicks : Math.ceil(catchUpTimeoutMs / tickMs);
  }

  /** Whether a peer follows, was heard from within an election timeout, and lacks no more than the margin. */
  isCaughtUp(peerId: PeerId, { progress, lastIndex }: RaftStatus, silentMs: number): boolean {
    const of = progress.get(peerId);
    if (of?.state !== "replicate" || silentMs > this.#electionMs) return false;
    return of.match + this.#margin >= lastIndex;
  }

  /** Returns the reason if one of these peers has stalled beyond its timeout. Called once per tick. */
  whyStalled(peers: readonly PeerId[], status: RaftStatus, leader: Leader, tick: number): string | undefined {
    const { progress, lastIndex, term } = status;
    for (const peerId of peers) {
      const of = progress.get(peerId);
      const match = of?.match ?? 0;
      const watched = this.#watched.get(peerId);
      const bytes = Math.max(leader.outgoingSnapshots.of(peerId, term)?.writtenBytes ?? 0, watched?.bytes ?? 0);
      if (watched === undefined || match > watched.match || bytes > watched.bytes) {
        this.#watched.set(peerId, { match, bytes, sinceTick: tick });
        continue;
      }
      // `recentActive` is unsuitable, because every quorum check briefly clears it.
      const isActive = leader.silentMs(peerId) <= this.#electionMs;
      const limitTicks = this.timeoutTicks * (of?.state === "snapshot" && isActive ? SNAPSHOT_TIMEOUT_FACTOR : 1);
      const waitedTicks = tick - watched.sinceTick;
      if (waitedTicks < limitTicks) continue;
      const has = match === 0 ? "has no log entries" : `has the log up to ${match} of ${lastIndex}`;
      return `peer ${peerId} is not catching up: it ${has}, and made no progress for ${waitedTicks * this.#tickMs} ms`;
    }
    return undefined;
  }
}
