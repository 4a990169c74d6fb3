/** The reads of one stream that wait for a lock. They count apart from its open operations, as they are no work. */
import { RheaError } from "@rhea/common";
import type { AnswerParked, ReplySink } from "../region/reply-sink.js";

/** At most so many wait; each keeps its key in memory. */
const MOST = { ofUser: 4_096, ofStore: 16_384 } as const;
/** Who finds no room asks again after so long. */
const RETRY_MS = 250;

/** Counts the parked reads of a user, or of a store. */
interface Tally {
  parked: number;
}

export class ParkedReads {
  readonly #answers: Pick<ReplySink, "read">;
  readonly #user: Tally;
  readonly #store: Tally;
  /** For each, what to call when the stream ends. */
  readonly #parked = new Set<() => void>();

  constructor(answers: Pick<ReplySink, "read">, user: Tally, store: Tally) {
    this.#answers = answers;
    this.#user = user;
    this.#store = store;
  }

  /** See {@link ReplySink.park}. */
  add(id: number, onGone: () => void): AnswerParked {
    if (this.#user.parked >= MOST.ofUser || this.#store.parked >= MOST.ofStore) {
      const what = `${this.#user.parked} calls of this user and ${this.#store.parked} in all wait for locks at this store`;
      throw new RheaError("SERVER_BUSY", `${what}; retry later`, { details: { retryAfterMs: RETRY_MS } });
    }
    this.#parked.add(onGone);
    this.#count(1);
    return (result) => {
      if (!this.#parked.delete(onGone)) return;
      this.#count(-1);
      this.#answers.read(id, result);
    };
  }

  close(): void {
    const all = [...this.#parked];
    this.#parked.clear();
    this.#count(-all.length);
    for (const onGone of all) onGone();
  }

  #count(change: number): void {
    this.#user.parked += change;
    this.#store.parked += change;
  }
}
