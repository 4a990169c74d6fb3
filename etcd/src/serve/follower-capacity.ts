/**
 * How large a keyspace's index may grow on its other stores. They cannot refuse what its leader has taken, so the leader must know. An answer holds
 * for as long as its store is a member: one that is down will have to take all that it has missed. Every replica asks, since it may lead by then.
 */
import type { Group } from "../host.js";

/** It asks whenever the index has grown so much, and so often while it has over half of what it may. */
const ASK_EVERY = { bytes: 1 << 20, ms: 1_000 } as const;

export class FollowerCapacity {
  /** The least that any of them allows. */
  limitBytes = Infinity;
  /** Who that is. */
  tightestStoreId = 0;
  readonly #group: Group;
  readonly #ownStoreId: number;
  readonly #ask: (storeId: number) => Promise<number>;
  /** Bytes, by store. */
  readonly #limits = new Map<number, number>();
  #asked = { bytes: 0, atMs: 0 };

  /** `ask` never rejects, and gives 0 for a store that does not say. */
  constructor(group: Group, ownStoreId: number, ask: (storeId: number) => Promise<number>) {
    this.#group = group;
    this.#ownStoreId = ownStoreId;
    this.#ask = ask;
  }

  tick(nowMs: number, indexBytes: number): void {
    const isNear = 2 * indexBytes > this.limitBytes;
    const hasChanged = Math.abs(indexBytes - this.#asked.bytes) >= ASK_EVERY.bytes;
    if (!hasChanged && !(isNear && nowMs - this.#asked.atMs >= ASK_EVERY.ms)) return;
    this.#asked = { bytes: indexBytes, atMs: nowMs };
    this.#findLeast();
    for (const { storeId } of this.#group.members) if (storeId !== this.#ownStoreId) void this.#hear(storeId);
  }

  async #hear(storeId: number): Promise<void> {
    const bytes = await this.#ask(storeId);
    if (bytes > 0) this.#limits.set(storeId, bytes);
    this.#findLeast();
  }

  #findLeast(): void {
    this.limitBytes = Infinity;
    for (const { storeId } of this.#group.members) {
      const bytes = this.#limits.get(storeId) ?? Infinity;
      if (bytes < this.limitBytes) [this.limitBytes, this.tightestStoreId] = [bytes, storeId];
    }
  }
}
