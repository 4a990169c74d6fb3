/**
 * The per-group state of quiescence, in which an idle group gets no ticks and store-level digests replace its
 * heartbeats.
 */
import type { PeerId } from "../../core/types.js";
import type { LeaderEntry, LeaderSet } from "./leader-set.js";
import type { FollowerEntry, FollowerSet } from "./follower-set.js";

/** A follower's confirmation that it has quiesced at this term and commit index. */
export interface Agreement {
  readonly storeId: number;
  readonly incarnation: number;
  readonly term: number;
  readonly commit: number;
  /** When it came. */
  readonly tick: number;
}

/** A leader's offer to quiesce. */
export interface Offer extends Omit<Agreement, "tick"> {
  readonly leader: PeerId;
}

/** The digest entries of a quiesced leader or follower. */
export type Quiesced<G> =
  | {
      readonly kind: "leads";
      /** One for each quiesced follower. */
      readonly entries: readonly LeaderEntry<G>[];
      /** The stores of followers that cannot be reached. */
      readonly unreachable: readonly LeaderSet<G>[];
    }
  | { readonly kind: "follows"; readonly entry: FollowerEntry<G>; readonly set: FollowerSet<G> };

/** Owned by the host's `Quiescer`. `G` is the host's group type. */
export class QuiesceState<G> {
  /** Absent while the group is awake. */
  quiesced: Quiesced<G> | undefined;
  /**
   * On a leader: the term, commit index and truncated index that have been unchanged, with nothing pending, since the
   * tick `idleSince`.
   */
  idleTerm = 0;
  idleCommit = 0;
  /** Followers learn the truncated index only from per-group heartbeats. */
  idleTruncated = 0;
  idleSince = 0;
  /** On a leader: whether this heartbeat round offers to quiesce. */
  isOffering = false;
  /**
   * On an awake leader: each follower's latest agreement. It counts only while recent and equal to `idleTerm` and
   * `idleCommit`, and all are discarded when the group quiesces.
   */
  agreements: Map<PeerId, Agreement> | undefined;
  /** On a follower: the offer of the heartbeat that is being answered. */
  offer: Offer | undefined;

  /** The tick at which a digest last confirmed the peer; -Infinity if no digest covers it. */
  lastContactTick(peerId: PeerId): number {
    const { quiesced } = this;
    if (quiesced?.kind === "leads") {
      const entry = quiesced.entries.find(({ follower }) => follower === peerId);
      return entry?.set.entries.lastContactTick(entry) ?? -Infinity;
    }
    return quiesced?.entry.leader === peerId ? quiesced.set.entries.lastContactTick(quiesced.entry) : -Infinity;
  }
}
