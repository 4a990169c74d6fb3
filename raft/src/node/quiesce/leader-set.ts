/** The leader's side of resting: of the groups led here, those that rest with a follower on one store. */
import { BUCKETS, RenewableSet, type QuiescedEntry } from "./digest-set.js";

/** One resting group and follower. */
export interface LeaderEntry<G> extends QuiescedEntry<G> {
  readonly set: LeaderSet<G>;
}

/** Groups that rest with followers on one store. */
export class LeaderSet<G> {
  readonly storeId: number;
  /** The life of the store that agreed to all of it. */
  incarnation = 0;
  readonly entries = new RenewableSet<G, LeaderEntry<G>>();
  /** Groups that rest without their follower there, as the store cannot be reached. */
  readonly unreachable = new Set<G>();
  #woken: number[] = [];

  constructor(storeId: number) {
    this.storeId = storeId;
  }

  /** Whether the store has to hear anything of it. */
  get needsDigest(): boolean {
    return this.entries.size > 0 || this.#woken.length > 0 || this.unreachable.size > 0;
  }

  remove(groupId: number): void {
    if (this.entries.remove(groupId) !== undefined) this.#woken.push(groupId);
  }

  takeWoken(): readonly number[] {
    const woken = this.#woken;
    this.#woken = [];
    return woken;
  }

  /** The store found all buckets the same but these. */
  confirmAllBut(differing: ReadonlySet<number>, tick: number): void {
    for (let bucket = 0; bucket < BUCKETS; bucket++) if (!differing.has(bucket)) this.entries.renew(bucket, tick);
  }

  /** Returns all groups here, those that rest without this store among them. */
  all(): readonly G[] {
    return [...this.unreachable, ...this.entries.groups()];
  }
}
