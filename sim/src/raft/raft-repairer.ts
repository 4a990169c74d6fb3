/**
 * Stands in for PD and the operator in raft simulations: tracks the newest committed configuration, rejects stale
 * incarnations, replaces lost or corrupt replicas, and destroys removed peers.
 */
import { RheaError } from "@rhea/common";
import type { ConfState, PeerInfo, RaftNode } from "@rhea/raft";
import type { RaftProcess } from "./raft-process.js";
import type { RaftContext } from "./raft-context.js";

/** The newest committed configuration of a group. */
export interface KnownMembers {
  readonly index: number;
  readonly conf: ConfState;
  readonly peers: readonly PeerInfo[];
}

export interface RepairerOptions extends RaftContext {
  /** Voters that each group is to have. */
  readonly replicas: number;
  /** Puts a new store with an empty disk in the place of a lost one. */
  replace(store: RaftProcess): void;
}

const WAIT_LIMIT_MS = 600;

export class Repairer {
  readonly #context: RepairerOptions;
  readonly #incarnations = new Map<number, number>();
  readonly #known = new Map<number, KnownMembers>();
  /** Until when a group's change is waited for: the process that was asked may be gone. */
  readonly #busy = new Map<number, number>();

  constructor(context: RepairerOptions) {
    this.#context = context;
  }

  /** Looks at everything once. With `isFinalRepair` it also brings each group to `replicas` voters and no learners. */
  sweep(isFinalRepair: boolean): void {
    for (const store of this.#context.stores()) {
      this.#retire(store);
      if (!store.isLost || store.isUp) continue;
      this.#context.count("storeReplaced");
      this.#context.replace(store);
    }
    for (const groupId of this.#context.groups) this.#repair(groupId, isFinalRepair);
  }

  register(storeId: number, incarnation: number): void {
    const newest = this.#incarnations.get(storeId) ?? 0;
    if (incarnation <= newest)
      throw new RheaError(
        "STALE_IDENTITY",
        `store ${storeId} comes with incarnation ${incarnation} after ${newest} was seen`,
      );
    this.#incarnations.set(storeId, incarnation);
  }

  onMembers(groupId: number, conf: ConfState, peers: readonly PeerInfo[], index: number): void {
    if ((this.#known.get(groupId)?.index ?? -1) < index) this.#known.set(groupId, { index, conf, peers });
  }

  members(groupId: number): KnownMembers | undefined {
    return this.#known.get(groupId);
  }

  /** Whether nothing is lost, corrupt or half replaced. */
  get isRepaired(): boolean {
    if (this.#context.stores().some((store) => store.isLost || store.hasStaleDisk || store.corruptGroups.size > 0))
      return false;
    return this.#context.groups.every((groupId) => {
      const members = this.#known.get(groupId);
      if (members === undefined) return true;
      return members.conf.votersOutgoing.length === 0 && members.peers.every((peer) => !this.#isGone(groupId, peer));
    });
  }

  /** Describes the repairs that are still outstanding, for a failure message. */
  describe(): string {
    return JSON.stringify({
      stores: this.#context.stores().map(({ storeId, isLost, hasStaleDisk, isUp, corruptGroups }) => ({
        storeId,
        isLost,
        hasStaleDisk,
        isUp,
        corruptGroups: [...corruptGroups],
      })),
      groups: this.#context.groups.map((groupId) => ({
        peers: this.#context.stores().flatMap(({ host }) => host?.group(groupId)?.status() ?? []),
        groupId,
        known: this.#known.get(groupId),
        isBusy: this.#busy.has(groupId),
      })),
    });
  }

  #leaderOf(groupId: number): RaftNode | undefined {
    const nodes = this.#context
      .stores()
      .flatMap((store) => store.host?.group(groupId) ?? [])
      .filter((node) => node.isLeader);
    return nodes.toSorted((a, b) => b.term - a.term)[0];
  }

  /** Whether a member can never participate again. */
  #isGone(groupId: number, { storeId }: PeerInfo): boolean {
    const store = this.#context.stores().find((each) => each.storeId === storeId);
    return store === undefined || store.isLost || store.corruptGroups.has(groupId);
  }

  #attempt(groupId: number, name: string, call: Promise<void>): void {
    this.#busy.set(groupId, this.#context.queue.nowMs + WAIT_LIMIT_MS);
    call
      .then(
        () => this.#context.count(name),
        () => undefined,
      )
      .finally(() => {
        this.#busy.delete(groupId);
      });
  }

  /**
   * Requests at most one membership change, and none in a joint configuration. Lost peers are removed first. A
   * replacement joins as a learner and is promoted once it has caught up, so that no quorum has to wait for it.
   */
  #repair(groupId: number, isFinalRepair: boolean): void {
    const leader = this.#leaderOf(groupId);
    if (leader === undefined || this.#context.queue.nowMs < (this.#busy.get(groupId) ?? 0)) return;
    const { progress, confState } = leader.status();
    if (confState.votersOutgoing.length > 0) return;
    const peers = leader.listPeers();
    const gone = peers.find((peer) => this.#isGone(groupId, peer) && peer.peerId !== leader.peerId);
    if (gone !== undefined) {
      this.#attempt(groupId, "gonePeerRemoved", leader.removePeer(gone.peerId));
      return;
    }
    const voters = peers.filter(({ role }) => role === "voter");
    const learner = peers.find(({ role }) => role === "learner");
    const needsVoters = voters.length < this.#context.replicas;
    if (learner !== undefined) {
      const isCaughtUp = progress.find(({ peerId }) => peerId === learner.peerId)?.isCaughtUp === true;
      if (needsVoters && isCaughtUp) this.#attempt(groupId, "promoted", leader.addPeer({ ...learner, role: "voter" }));
      else if (isFinalRepair && !needsVoters)
        this.#attempt(groupId, "learnerRemoved", leader.removePeer(learner.peerId));
      return;
    }
    if (needsVoters) {
      const free = this.#context
        .stores()
        .find(
          (store) =>
            store.host !== undefined &&
            !store.isLost &&
            !store.corruptGroups.has(groupId) &&
            peers.every(({ storeId }) => storeId !== store.storeId),
        );
      if (free === undefined) return;
      const peer: PeerInfo = { peerId: this.#context.newPeerId(), storeId: free.storeId, role: "learner" };
      this.#attempt(groupId, "learnerAdded", leader.addPeer(peer));
      return;
    }
    const surplus = voters.find(({ peerId }) => peerId !== leader.peerId);
    if (isFinalRepair && voters.length > this.#context.replicas && surplus !== undefined)
      this.#attempt(groupId, "surplusRemoved", leader.removePeer(surplus.peerId));
  }

  /**
   * Whether a majority of the voters has applied the newest configuration. Before that those who were removed may still
   * be asked for their votes: a leader that removes itself can be gone before anybody else learns that its change is
   * committed.
   */
  #isSettled(groupId: number, { index, conf }: KnownMembers): boolean {
    const having = conf.voters.filter((peerId) =>
      this.#context.stores().some(({ machines }) => {
        const state = machines.get(groupId)?.state;
        return state?.peerId === peerId && state.applied >= index;
      }),
    );
    return having.length > conf.voters.length / 2;
  }

  /**
   * Destroys peers that the newest committed configuration does not have. Ids are never used again, so that this is
   * final.
   */
  #retire(store: RaftProcess): void {
    const { host, log } = store;
    if (host === undefined || log === undefined || store.hasStaleDisk) return;
    for (const { groupId, lifecycle } of [...log.groups()]) {
      const members = this.#known.get(groupId);
      if (lifecycle.state === "destroyed" || members === undefined) continue;
      const { conf, peers, index } = members;
      // A damaged log may not know its peer's id: then any member on this store may be the one.
      const isMember =
        lifecycle.peerId === 0
          ? peers.some(({ storeId }) => storeId === store.storeId)
          : [...conf.voters, ...conf.votersOutgoing, ...conf.learners].includes(lifecycle.peerId);
      if (isMember || peers.some(({ peerId }) => peerId === lifecycle.peerId) || !this.#isSettled(groupId, members))
        continue;
      if (lifecycle.state === "condemned") this.#context.count("corruptReplaced");
      this.#context.count("peerDestroyed");
      store.destroyPeer(groupId, index);
    }
  }
}
