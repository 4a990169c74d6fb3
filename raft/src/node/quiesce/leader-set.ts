/**
 * The leader's side of quiescence: the quiesced groups led here that have a follower on one store. `Quiescer` sends
 * that store their digest.
 *
 * A quiesced group sends no heartbeats. A matching digest (a hash per bucket of groups) stands in for them, so both
 * stores must hold the same entries. Groups in `unreachable` are not in the digest, because the follower never agreed.
 */
import { BUCKETS, RenewableSet, type QuiescedEntry } from "./digest-set.js";

/** One quiesced group and follower. */
export interface LeaderEntry<G> extends QuiescedEntry<G> {
  readonly set: LeaderSet<G>;
}

export class LeaderSet<G> {
  readonly storeId: number;
  /** The incarnation of the store that agreed to all entries. */
  incarnation = 0;
  readonly entries = new RenewableSet<G, LeaderEntry<G>>();
  /** Groups that quiesced without their follower's agreement, because the store is unreachable. */
  readonly unreachable = new Set<G>();
  /**
   * Groups removed since the last digest. They are sent with the next one, so that the other store removes them before
   * it compares. If that message is lost, the mismatch wakes their buckets.
   */
  #woken: number[] = [];

  constructor(storeId: number) {
    this.storeId = storeId;
  }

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

  /** Renews the buckets that the store found to match. */
  confirmAllBut(differing: ReadonlySet<number>, tick: number): void {
    for (let bucket = 0; bucket < BUCKETS; bucket++) if (!differing.has(bucket)) this.entries.renew(bucket, tick);
  }

  /** Returns all groups, including those in `unreachable`. */
  all(): readonly G[] {
    return [...this.unreachable, ...this.entries.groups()];
  }
}
