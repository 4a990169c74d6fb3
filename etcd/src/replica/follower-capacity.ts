/**
 * Tracks how large a keyspace's in-memory index may grow on its other stores. Followers cannot reject committed writes,
 * so the leader enforces their limits. The limit of a store that is down still applies, since it must catch up later.
 * Every replica polls, because it may become leader.
 */
import type { Group } from "../host.js";

/** Poll after this much growth, and at this interval while the index exceeds half of its limit. */
const POLL_EVERY = { bytes: 1 << 20, ms: 1_000 } as const;

export class FollowerCapacity {
  /** The lowest limit among the other members. */
  limitBytes = Infinity;
  /** The store with that limit. */
  limitingStoreId = 0;
  readonly #group: Group;
  readonly #ownStoreId: number;
  readonly #query: (storeId: number) => Promise<number>;
  /** Bytes, by store. */
  readonly #limits = new Map<number, number>();
  #lastPoll = { bytes: 0, atMs: 0 };

  /** `fetchLimit` never rejects, and resolves to 0 for a store that does not answer. */
  constructor(group: Group, ownStoreId: number, fetchLimit: (storeId: number) => Promise<number>) {
    this.#group = group;
    this.#ownStoreId = ownStoreId;
    this.#query = fetchLimit;
  }

  tick(nowMs: number, indexBytes: number): void {
    const isNear = 2 * indexBytes > this.limitBytes;
    const hasChanged = Math.abs(indexBytes - this.#lastPoll.bytes) >= POLL_EVERY.bytes;
    if (!hasChanged && !(isNear && nowMs - this.#lastPoll.atMs >= POLL_EVERY.ms)) return;
    this.#lastPoll = { bytes: indexBytes, atMs: nowMs };
    this.#updateLimit();
    for (const { storeId } of this.#group.members) if (storeId !== this.#ownStoreId) void this.#poll(storeId);
  }

  async #poll(storeId: number): Promise<void> {
    const bytes = await this.#query(storeId);
    if (bytes > 0) this.#limits.set(storeId, bytes);
    this.#updateLimit();
  }

  #updateLimit(): void {
    this.limitBytes = Infinity;
    for (const { storeId } of this.#group.members) {
      const bytes = this.#limits.get(storeId) ?? Infinity;
      if (bytes < this.limitBytes) [this.limitBytes, this.limitingStoreId] = [bytes, storeId];
    }
  }
}
