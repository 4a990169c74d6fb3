/**
 * One stream's long-poll reads, which wait for a lock or a watch event. They use no CPU, so they have their own memory
 * budget.
 */
import { RheaError } from "@rhea/common";
import type { MemoryBudget } from "@rhea/common/admission";
import type { ParkedRead, ReplySink } from "../region/reply-sink.js";

/** The retry delay when the budget is exhausted. */
const RETRY_MS = 250;
/** How many cancellations of reads that were not parked are remembered. Most of those were already answered. */
const EARLY_CANCELS = 256;
const CANCELLED = new RheaError("CANCELLED", "the client has abandoned this read");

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
  /** The same callbacks by request id. */
  readonly #byId = new Map<number, () => void>();
  /** A cancellation can overtake its read, which waits for ReadIndex before it is parked. Oldest first. */
  readonly #cancelled = new Set<number>();

  constructor(stream: Stream, budget: MemoryBudget) {
    this.#stream = stream;
    this.#budget = budget;
  }

  /**
   * See {@link ReplySink.park}. `onGone` identifies the read, so each needs its own function. Whichever comes first of
   * `respond`, `resume`, `cancel` and `close` releases the memory, and the others do nothing.
   */
  add(id: number, bytes: number, onGone: () => void): ParkedRead {
    if (this.#cancelled.delete(id)) throw CANCELLED;
    if (!this.#budget.tryReserve(bytes)) {
      const what = `this user's calls that wait for locks or changes have used up their ${this.#budget.usedBytes} bytes at this store`;
      throw new RheaError("SERVER_BUSY", `${what}; retry later`, { details: { retryAfterMs: RETRY_MS } });
    }
    this.#parked.set(onGone, bytes);
    this.#byId.set(id, onGone);
    const take = (): boolean => {
      if (this.#byId.get(id) === onGone) this.#byId.delete(id);
      return this.#take(onGone);
    };
    return {
      respond: (result) => {
        if (take()) this.#stream.read(id, result);
      },
      resume: (read) => (take() ? this.#stream.resume(id, read) : undefined),
    };
  }

  /** Drops a read without a response. */
  cancel(id: number): void {
    const onGone = this.#byId.get(id);
    this.#byId.delete(id);
    if (onGone === undefined) this.#cancelled.add(id);
    else if (this.#take(onGone)) onGone();
    const [oldest = 0] = this.#cancelled;
    if (this.#cancelled.size > EARLY_CANCELS) this.#cancelled.delete(oldest);
  }

  close(): void {
    this.#byId.clear();
    for (const onGone of [...this.#parked.keys()]) if (this.#take(onGone)) onGone();
  }

  /** Removes a parked read and releases its memory. Returns false if it was already removed. */
  #take(onGone: () => void): boolean {
    this.#budget.release(this.#parked.get(onGone) ?? 0);
    return this.#parked.delete(onGone);
  }
}
