/**
 * One stream's long-poll reads, which wait for a lock or a watch event. They use no CPU, so they have their own memory
 * budget.
 */
import { RheaError } from "@rhea/common";
import type { MemoryBudget } from "@rhea/common/admission";
import type { ParkedRead, ReplySink } from "../region/reply-sink.js";

/** The retry delay when the budget is exhausted. */
const RETRY_MS = 250;

/** What parked reads need from their stream. */
interface Stream {
  readonly read: ReplySink["read"];
  /** See {@link ParkedRead.resume}. */
  readonly resume: (id: number, ...read: Parameters<ParkedRead["resume"]>) => ReplySink | undefined;
}

export class ParkedReads {
  readonly #stream: Stream;
  readonly #budget: MemoryBudget;
  /** Maps each parked read's callback for the end of the stream to its reserved bytes. */
  readonly #parked = new Map<() => void, number>();

  constructor(stream: Stream, budget: MemoryBudget) {
    this.#stream = stream;
    this.#budget = budget;
  }

  /**
   * See {@link ReplySink.park}. `onGone` identifies the read, so each needs its own function. Whichever comes first of
   * `respond`, `resume` and `close` releases the memory, and the others do nothing.
   */
  add(id: number, bytes: number, onGone: () => void): ParkedRead {
    if (!this.#budget.tryReserve(bytes)) {
      const what = `this user's calls that wait for locks or changes have used up their ${this.#budget.usedBytes} bytes at this store`;
      throw new RheaError("SERVER_BUSY", `${what}; retry later`, { details: { retryAfterMs: RETRY_MS } });
    }
    this.#parked.set(onGone, bytes);
    return {
      respond: (result) => {
        if (this.#take(onGone)) this.#stream.read(id, result);
      },
      resume: (read) => (this.#take(onGone) ? this.#stream.resume(id, read) : undefined),
    };
  }

  close(): void {
    for (const onGone of [...this.#parked.keys()]) if (this.#take(onGone)) onGone();
  }

  /** Removes a parked read and releases its memory. Returns false if it was already removed. */
  #take(onGone: () => void): boolean {
    this.#budget.release(this.#parked.get(onGone) ?? 0);
    return this.#parked.delete(onGone);
  }
}
