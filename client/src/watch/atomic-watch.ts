/** A watch that delivers whole transactions, as batches or as single events. */
import { RheaError } from "@rhea/common";
import type { KeyChange } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { BatchProgress } from "./batch-progress.js";
import { BatchReader, type Batch } from "./batch-reader.js";
import { eventOf, isEvent, type WatchEvent } from "./events.js";
import { encodePosition, type Position } from "./position.js";
import type { Retries } from "./retries.js";
import { inTransactionOrder } from "./transaction-order.js";
import type { WatchPlan } from "./watch-options.js";
import type { Watch } from "./watch.js";

/**
 * A watch, unless it has `atomic: false`. Each transaction's events are adjacent. Iterate either over the watch or over
 * its batches. The loop can also throw BATCH_TOO_LARGE.
 */
export interface AtomicWatch extends Watch {
  /** Each batch has one or more whole transactions, and leads to a state that the keys had at one instant. */
  batches(): AsyncIterable<WatchEvent[]>;
}

export class RunningAtomicWatch implements AtomicWatch {
  readonly #clusterId: number;
  readonly #retries: Retries;
  readonly #signal: AbortSignal | undefined;
  readonly #resumesBatches: boolean;
  readonly #reader: BatchReader;
  readonly #events = this.#deliver((batch, changes) => this.#singly(batch, changes));
  readonly #batches = this.#deliver((batch, changes) => this.#together(batch, changes));
  /** Of the batch whose events are being delivered one by one. */
  #progress: BatchProgress | undefined;
  /** The generator being iterated: either events or batches. */
  #inUse: AsyncGenerator | undefined;
  #ending: RheaError | "closed" | undefined;
  readonly #onAbort = (): void => this.#end(false);

  constructor(ctx: CallContext, retries: Retries, plan: WatchPlan, position: Position) {
    this.#clusterId = ctx.cluster.clusterId;
    this.#retries = retries;
    this.#signal = plan.signal;
    this.#resumesBatches = plan.resumesBatches;
    const onProgress = (): void => plan.onProgress?.(this.position);
    this.#reader = new BatchReader(ctx, retries, { ...plan, onProgress }, position);
    plan.signal?.addEventListener("abort", this.#onAbort, { once: true });
  }

  get position(): string {
    return encodePosition(this.#progress?.position ?? this.#reader.position, this.#clusterId);
  }

  get isStale(): boolean {
    return this.#retries.isStale;
  }

  [Symbol.asyncIterator](): AsyncIterator<WatchEvent> {
    return this.#iterate(this.#events);
  }

  batches(): AsyncIterable<WatchEvent[]> {
    return { [Symbol.asyncIterator]: () => this.#iterate(this.#batches) };
  }

  close(): void {
    this.#end(true);
  }

  #end(isQuiet: boolean): void {
    const reason = new RheaError("CANCELLED", "watch: cancelled by the caller", { cause: this.#signal?.reason });
    this.#ending ??= isQuiet ? "closed" : reason;
    this.#signal?.removeEventListener("abort", this.#onAbort);
    this.#reader.close(reason);
  }

  #iterate<T>(items: AsyncGenerator<T, void, undefined>): AsyncIterator<T> {
    if ((this.#inUse ??= items) !== items)
      throw new RheaError("INVALID_ARGUMENT", "watch: iterate over its events or over its batches, not both");
    return {
      next: () => items.next(),
      // Close first, because a generator's `return` waits for a pending `next`.
      return: () => {
        this.close();
        return items.return();
      },
    };
  }

  async *#deliver<T>(itemsOf: (batch: Batch, changes: KeyChange[]) => Iterable<T>): AsyncGenerator<T, void, undefined> {
    try {
      for (;;) {
        const batch = await this.#reader.next();
        const changes = inTransactionOrder(batch.logs).filter(isEvent);
        if (changes.length === 0) this.#reader.commit(batch);
        else if (this.#ending === undefined) yield* itemsOf(batch, changes);
      }
    } catch (error) {
      if (this.#ending !== "closed") throw error;
    } finally {
      this.close();
    }
  }

  #together(batch: Batch, changes: KeyChange[]): WatchEvent[][] {
    this.#reader.commit(batch);
    return [changes.map((change) => eventOf(change, this.#clusterId))];
  }

  /** Moves the position before each yield, so that one saved while handling an event covers it. */
  *#singly(batch: Batch, changes: KeyChange[]): Generator<WatchEvent, void, undefined> {
    for (const change of changes) {
      if (this.#ending !== undefined) return;
      if (change === changes.at(-1)) {
        this.#progress = undefined;
        this.#reader.commit(batch);
      } else if (!this.#resumesBatches)
        (this.#progress ??= new BatchProgress(this.#reader.position, batch)).add(change);
      yield eventOf(change, this.#clusterId);
    }
  }
}
