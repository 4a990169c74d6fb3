/**
 * The client of PD's timestamp oracle (TSO). Calls of one event-loop iteration form a batch, and all waiting batches
 * share the next request.
 */
import { RheaError, type RpcChannel, type Scheduler } from "@rhea/common";
import { PdMethods, TIMESTAMP_LIMITS } from "@rhea/proto";
import type { PdClient } from "../admin/pd-client.js";
import { timeoutOf, type CallOptions } from "../options.js";
import { TimestampStream } from "./timestamp-stream.js";
import { timestampOf } from "./timestamp.js";

/** Timeout of one search for PD's leader. Searches repeat while calls wait; calls have their own deadlines. */
const SEARCH_MS = 60_000;

/** Numbers that order events across all clients of a cluster. They need a majority of PD's members. */
export interface TimestampCalls {
  /**
   * A timestamp above every one that any client of this cluster received before this call; no two are equal.
   * `timestampParts` takes it apart. Concurrent calls share a request. Rejects with DEADLINE_EXCEEDED while PD has no
   * leader, PD_RECORDS_LOST until it is rebuilt, and INVALID_ARGUMENT where no PD was given.
   */
  getTimestamp(options?: CallOptions): Promise<bigint>;
  /**
   * Takes `count` (1 to 65,536) timestamps at once and returns the first. The others are `first + 1n` to
   * `first + BigInt(count - 1)`.
   */
  getTimestamps(count: number, options?: CallOptions): Promise<bigint>;
}

/** Calls that share a deadline and get consecutive timestamps. */
interface Batch {
  count: number;
  readonly first: Promise<bigint>;
  readonly settle: (outcome: bigint | RheaError) => void;
}

export class Timestamps {
  readonly #pd: PdClient;
  readonly #scheduler: Scheduler;
  readonly #timeoutMs: number;
  /** Pending batches, oldest first. */
  readonly #batches = new Set<Batch>();
  /** Accepts further calls without options. Invariant: it has never been sent. */
  #filling: Batch | undefined;
  #stream: TimestampStream | undefined;
  /** The highest that PD has given this client. */
  #highest = 0n;
  #lastError: RheaError | undefined;
  #isRunning = false;
  #closed: RheaError | undefined;

  constructor(pd: PdClient, scheduler: Scheduler, timeoutMs: number) {
    this.#pd = pd;
    this.#scheduler = scheduler;
    this.#timeoutMs = timeoutMs;
  }

  readonly calls: TimestampCalls = {
    getTimestamp: (options) => this.#take(1, options),
    getTimestamps: (count, options) => this.#take(count, options),
  };

  close(): void {
    this.#closed = new RheaError("SHUTTING_DOWN", "the client was closed");
    this.#failAll(this.#closed);
    this.#stream?.close(this.#closed);
  }

  async #take(count: number, options: CallOptions | undefined): Promise<bigint> {
    const most = TIMESTAMP_LIMITS.count;
    if (!Number.isInteger(count) || count < 1 || count > most)
      throw new RheaError("INVALID_ARGUMENT", `timestamps: ${count} asked for, expected 1 to ${most} at once`);
    if (this.#closed !== undefined) throw this.#closed;
    let batch = options === undefined ? this.#filling : undefined;
    if (batch === undefined || batch.count + count > most) batch = this.#newBatch(options);
    const offset = batch.count;
    batch.count += count;
    return (await batch.first) + BigInt(offset);
  }

  #newBatch(options: CallOptions | undefined): Batch {
    if (!this.#pd.isConfigured)
      throw new RheaError("INVALID_ARGUMENT", "timestamps come from PD, and this client has none: use getSequence");
    const timeoutMs = timeoutOf(options, this.#timeoutMs);
    const signal = options?.signal;
    const cancelled = () => new RheaError("CANCELLED", "cancelled by the caller");
    if (signal?.aborted === true) throw cancelled();
    const cancel = (): void => settle(cancelled());
    let settle: Batch["settle"] = () => undefined;
    const first = new Promise<bigint>((resolve, reject) => {
      settle = (outcome) => {
        this.#batches.delete(batch);
        if (this.#filling === batch) this.#filling = undefined;
        timer.cancel();
        signal?.removeEventListener("abort", cancel);
        if (typeof outcome === "bigint") resolve(outcome);
        else reject(outcome);
      };
    });
    const timer = this.#scheduler.setTimer(timeoutMs, () => settle(this.#timeoutError(timeoutMs)));
    const batch: Batch = { count: 0, first, settle };
    signal?.addEventListener("abort", cancel);
    this.#batches.add(batch);
    if (options === undefined) this.#filling = batch;
    this.#scheduler.nextTurn(() => {
      if (this.#filling === batch) this.#filling = undefined;
      if (!this.#isRunning) void this.#run();
    });
    return batch;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#batches.size > 0) {
      try {
        await this.#pd.atLeader(PdMethods.Timestamps.path, { timeoutMs: SEARCH_MS }, (channel, { timeoutMs }) =>
          this.#request(channel, timeoutMs),
        );
      } catch (thrown) {
        const error = RheaError.from(thrown);
        if (error.code !== "DEADLINE_EXCEEDED") this.#failAll(error);
      }
    }
    this.#isRunning = false;
  }

  /**
   * Asks for the batches that wait now. No later call may join them: PD may have answered before that call was made.
   */
  async #request(channel: RpcChannel, timeoutMs: number): Promise<void> {
    this.#filling = undefined;
    const batches: Batch[] = [];
    let count = 0;
    for (const batch of this.#batches) {
      if (count + batch.count > TIMESTAMP_LIMITS.count) break;
      count += batch.count;
      batches.push(batch);
    }
    if (count === 0) return;
    let next: bigint;
    try {
      next = await this.#fetch(channel, count, timeoutMs);
    } catch (thrown) {
      throw (this.#lastError = RheaError.from(thrown));
    }
    this.#lastError = undefined;
    for (const batch of batches) {
      batch.settle(next);
      next += BigInt(batch.count);
    }
  }

  async #fetch(channel: RpcChannel, count: number, timeoutMs: number): Promise<bigint> {
    if (this.#stream?.isOpenOn(channel) !== true) {
      this.#stream?.close(new RheaError("CANCELLED", "another PD member is asked"));
      this.#stream = new TimestampStream(channel, this.#scheduler);
    }
    const { physicalMs, logical } = await this.#stream.request({ header: this.#pd.header, count }, timeoutMs);
    const first = timestampOf(physicalMs, logical);
    if (first <= this.#highest) {
      const why = "its records are an old copy; it catches up when a store reaches it";
      throw new RheaError("UNAVAILABLE", `PD gave timestamp ${first} after ${this.#highest}: ${why}`);
    }
    this.#highest = first + BigInt(count - 1);
    return first;
  }

  #failAll(error: RheaError): void {
    for (const batch of this.#batches) batch.settle(error);
  }

  #timeoutError(timeoutMs: number): RheaError {
    const cause = this.#lastError;
    const last = cause === undefined ? "" : `; last error: ${cause.code}: ${cause.message}`;
    return new RheaError("DEADLINE_EXCEEDED", `no timestamp from PD within ${timeoutMs} ms${last}`, { cause });
  }
}
