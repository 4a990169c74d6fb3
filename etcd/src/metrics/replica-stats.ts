/** Counters of one replica's raft activity, for its keyspace's /metrics endpoint. */
import { Durations, type Clock } from "@rhea/common";
import type { Group } from "../host.js";

export interface PeerStats {
  readonly roundTrips: Durations;
  failures: number;
}

export class ReplicaStats {
  leaderChanges = 0;
  /** The size of the applied commands: once per follower while leading, and otherwise as received. */
  sentBytes = 0;
  receivedBytes = 0;
  /** By store ID, for the other members at the last probe. */
  peers: ReadonlyMap<number, PeerStats> = new Map();
  readonly #group: Group;
  #lastLeaderTerm = 0;
  #probing: Promise<unknown> | undefined;

  constructor(group: Group) {
    this.#group = group;
  }

  tick(): void {
    const { leaderStoreId, term } = this.#group;
    if (leaderStoreId === 0 || term === this.#lastLeaderTerm) return;
    this.#lastLeaderTerm = term;
    this.leaderChanges++;
  }

  onApplied(bytes: number): void {
    if (this.#group.isLeader) this.sentBytes += bytes * (this.#group.members.length - 1);
    else this.receivedBytes += bytes;
  }

  /**
   * Measures one round trip to each other member. Concurrent scrapes share a probe. `ping` resolves to whether the
   * store answered.
   */
  probePeers(ownStoreId: number, clock: Clock, ping: (storeId: number) => Promise<boolean>): Promise<unknown> {
    if (this.#probing !== undefined) return this.#probing;
    const others = this.#group.members.map(({ storeId }) => storeId).filter((id) => id !== ownStoreId);
    this.peers = new Map(others.map((id) => [id, this.peers.get(id) ?? { roundTrips: new Durations(), failures: 0 }]));
    const startMs = clock.monotonicMs();
    const probes = [...this.peers].map(async ([storeId, peer]) => {
      if (await ping(storeId)) peer.roundTrips.add(clock.monotonicMs() - startMs);
      else peer.failures++;
    });
    return (this.#probing = Promise.all(probes).finally(() => (this.#probing = undefined)));
  }
}
