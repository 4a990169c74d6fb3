/** How large a keyspace's index may grow on its other stores. They cannot refuse what its leader has taken, so the leader asks. */
import type { Group } from "../host.js";

/** It asks whenever the index has grown so much, and so often while it has over half of what it may. */
const ASK_EVERY = { bytes: 1 << 20, ms: 1_000 } as const;
/** A store that is short of memory may miss some questions. One that is gone must not stop writes. */
const BELIEVED_MS = 10_000;

interface Answer {
  readonly storeId: number;
  readonly bytes: number;
  readonly atMs: number;
}

export class FollowerRoom {
  /** The least that any of them allows. */
  limitBytes = Infinity;
  readonly #group: Group;
  readonly #ask: (storeId: number) => Promise<number>;
  #answers: Answer[] = [];
  #asked = { bytes: 0, atMs: 0 };

  /** `ask` never rejects, and gives 0 for a store that does not say. */
  constructor(group: Group, ask: (storeId: number) => Promise<number>) {
    this.#group = group;
    this.#ask = ask;
  }

  tick(nowMs: number, indexBytes: number): void {
    if (this.#answers.length > 0) this.#keep(this.#answers.filter(({ atMs }) => nowMs - atMs < BELIEVED_MS));
    const isNear = 2 * indexBytes > this.limitBytes && nowMs - this.#asked.atMs >= ASK_EVERY.ms;
    // A later leader asks at once.
    if (!this.#group.isLeader) this.#asked.bytes = 0;
    else if (isNear || Math.abs(indexBytes - this.#asked.bytes) >= ASK_EVERY.bytes) {
      this.#asked = { bytes: indexBytes, atMs: nowMs };
      for (const { storeId } of this.#group.members)
        if (storeId !== this.#group.leaderStoreId) void this.#hear(storeId, nowMs);
    }
  }

  async #hear(storeId: number, atMs: number): Promise<void> {
    const bytes = await this.#ask(storeId);
    if (bytes > 0) this.#keep([...this.#answers.filter((one) => one.storeId !== storeId), { storeId, bytes, atMs }]);
  }

  #keep(answers: Answer[]): void {
    this.#answers = answers;
    this.limitBytes = Math.min(...answers.map(({ bytes }) => bytes));
  }
}
