/** What is kept per group about resting. */
import type { PeerId } from "../../core/types.js";
import type { LeaderEntry, LeaderSet } from "./leader-set.js";
import type { FollowerEntry, FollowerSet } from "./follower-set.js";

/** A follower's word that it rests, at this term and commit index. */
export interface Agreement {
  readonly storeId: number;
  readonly incarnation: number;
  readonly term: number;
  readonly commit: number;
  /** When it came. */
  readonly tick: number;
}

/** A leader's word that its group may rest. */
export interface Offer extends Omit<Agreement, "tick"> {
  readonly leader: PeerId;
}

/** How a group rests. */
export type Quiesced<G> =
  | {
      readonly kind: "leads";
      /** One for each follower that rests. */
      readonly entries: readonly LeaderEntry<G>[];
      /** The stores of followers that cannot be reached. */
      readonly unreachable: readonly LeaderSet<G>[];
    }
  | { readonly kind: "follows"; readonly entry: FollowerEntry<G>; readonly set: FollowerSet<G> };

/** One group's part. Owned by the host's QuietGroups. `G`: the host's group. */
export class QuiesceState<G> {
  /** Absent while the group is awake. */
  quiesced: Quiesced<G> | undefined;
  /** On a leader: since which tick these have been what they are, with nothing pending. */
  idleTerm = 0;
  idleCommit = 0;
  /** Where the log begins; followers hear of it by items only. */
  idleTruncated = 0;
  idleSince = 0;
  /** On a leader: this round of heartbeats offers rest. */
  isOffering = false;
  agreements: Map<PeerId, Agreement> | undefined;
  /** On a follower: the offer of the heartbeat that is being answered. */
  offer: Offer | undefined;

  /** Tick at which a peer was last heard of through digests; -Infinity if that is not how it is heard of. */
  heardTick(peerId: PeerId): number {
    const { quiesced } = this;
    if (quiesced?.kind === "leads") {
      const entry = quiesced.entries.find(({ follower }) => follower === peerId);
      return entry?.set.entries.heardTick(entry) ?? -Infinity;
    }
    return quiesced?.entry.leader === peerId ? quiesced.set.entries.heardTick(quiesced.entry) : -Infinity;
  }
}
