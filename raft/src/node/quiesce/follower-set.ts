/**
 * The follower's side of quiescence: the local quiesced groups whose leaders are on one store. `Quiescer` checks them
 * against that store's digests.
 *
 * A quiesced group sends no heartbeats. A matching digest (a hash per bucket of groups) stands in for them, so
 * `entries` must mirror the leader's set. A group that wakes here therefore stays in `entries`, and is reported in
 * `left`, until its leader has woken too. Removing it at once would cause a mismatch that wakes its whole bucket.
 */
import { RenewableSet, type QuiescedEntry } from "./digest-set.js";

/** A group that is quiesced here, or that its leader still believes to be. */
export interface FollowerEntry<G> extends QuiescedEntry<G> {
  isQuiesced: boolean;
}

/** What comparing with a leader's digest found. */
export interface Comparison<G> {
  readonly differing: readonly number[];
  /** Groups of the buckets that differ. */
  readonly groups: readonly G[];
}

export class FollowerSet<G> {
  readonly storeId: number;
  /** The incarnation of the leaders' store. */
  readonly incarnation: number;
  readonly entries = new RenewableSet<G, FollowerEntry<G>>();
  /** Groups that have woken here without their leader's knowledge. */
  readonly #left = new Set<number>();

  constructor(storeId: number, incarnation: number) {
    this.storeId = storeId;
    this.incarnation = incarnation;
  }

  get left(): readonly number[] {
    return [...this.#left];
  }

  add(entry: FollowerEntry<G>): void {
    this.#left.delete(entry.groupId);
    this.entries.add(entry);
  }

  /** Removes a group whose leader already knows that it is awake. */
  remove(groupId: number): void {
    this.#left.delete(groupId);
    this.entries.remove(groupId);
  }

  /** The group woke by itself: its leader must be notified. */
  leave(entry: FollowerEntry<G>): void {
    entry.isQuiesced = false;
    this.#left.add(entry.groupId);
  }

  /** Renews the buckets that are the same on the leader's side; returns the others, which are to be emptied. */
  compare(digest: Uint8Array, tick: number): Comparison<G> {
    const differing: number[] = [];
    const groups: G[] = [];
    this.entries.compare(digest, (bucket, isSame) => {
      if (isSame) {
        this.entries.renew(bucket, tick);
        return;
      }
      differing.push(bucket);
      for (const { group } of this.entries.entriesOf(bucket)) groups.push(group);
    });
    return { differing, groups };
  }
}
