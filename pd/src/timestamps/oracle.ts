/**
 * The timestamp oracle (TSO). It issues timestamps below a persisted upper bound (the window), and checks for each
 * batch of requests that no other leader has raised that bound.
 */
import { RheaError, invariant, sleep, type Environment } from "@rhea/common";
import { PdTimestampWindow, TIMESTAMP_LIMITS } from "@rhea/proto";
import type { MetadataStore } from "../metadata/index.js";
import { HybridClock, type TimestampRange } from "./hybrid-clock.js";

const KEY = "timestamps";
/** The maximum number of queued requests. */
const MAX_WAITING = 65_536;

export interface OracleOptions extends Pick<Environment, "clock" | "scheduler"> {
  readonly metadata: Pick<MetadataStore, "confirmLeadership" | "scan" | "compareAndPut">;
  /** Called with the end of each new window, before any timestamp in it is issued. */
  readonly onWindow: (endMs: number) => void;
}

interface Request {
  readonly count: number;
  readonly isWanted: () => boolean;
  readonly resolve: (range: TimestampRange) => void;
  readonly reject: (error: unknown) => void;
}

const encode = (endMs: number): Uint8Array => PdTimestampWindow.encode({ endMs }).finish();

/**
 * Invariants: the persisted bound only rises, by compare-and-put. Every issued timestamp lies between an earlier bound
 * and one that this oracle wrote.
 */
export class TimestampOracle {
  /** Timestamps allocated, and the rounds that confirmed them. */
  readonly counters = { timestamps: 0, rounds: 0 };
  /** When it was made, monotonic ms. */
  readonly sinceMs: number;
  readonly #options: OracleOptions;
  readonly #hybridClock = new HybridClock();
  #waiting: Request[] = [];
  /** The end of the window that this oracle recorded last; 0: none. */
  #ownEndMs = 0;
  #isRunning = false;
  #isClosed = false;

  constructor(options: OracleOptions) {
    this.#options = options;
    this.sinceMs = options.clock.monotonicMs();
  }

  /**
   * Allocates `count` consecutive timestamps, above all that any oracle allocated before this call. A request that is
   * abandoned while it is queued takes none and is CANCELLED. Rejects with INVALID_ARGUMENT, SERVER_BUSY, NOT_LEADER,
   * or what the metadata store throws.
   */
  async take(count: number, isWanted = (): boolean => true): Promise<TimestampRange> {
    const max = TIMESTAMP_LIMITS.count;
    if (!(count >= 1 && count <= max))
      throw new RheaError("INVALID_ARGUMENT", `timestamps: ${count} asked for, expected 1 to ${max} at once`);
    if (this.#waiting.length >= MAX_WAITING)
      throw new RheaError("SERVER_BUSY", `timestamps: ${MAX_WAITING} requests are waiting: retry later`);
    return new Promise((resolve, reject) => {
      this.#waiting.push({ count, isWanted, resolve, reject });
      if (!this.#isRunning) this.#runSoon();
    });
  }

  /**
   * Raises the persisted bound to `endMs`, which restores one that PD's metadata may have lost. The current window
   * stays in use if it reaches that far.
   */
  async raiseTo(endMs: number): Promise<void> {
    if (endMs > TIMESTAMP_LIMITS.physicalMs) return; // PD cannot have issued such a bound
    for (let recorded = await this.#read(); recorded < endMs; recorded = await this.#read())
      if (await this.#replace(recorded, endMs)) return;
  }

  /** Makes sure, durably, that no timestamp below `physicalMs` is allocated from now on. */
  async skipTo(physicalMs: number): Promise<void> {
    await this.raiseTo(physicalMs);
    this.#advance();
    this.#hybridClock.skipTo(physicalMs);
  }

  /** Writes nothing and allocates nothing any more. */
  close(): void {
    this.#isClosed = true;
  }

  #runSoon(): void {
    this.#isRunning = true;
    this.#options.scheduler.nextTurn(() => {
      // Later requests wait for the next round. A round must read the persisted bound after its requests have arrived,
      // or it could miss timestamps that another leader issued before them.
      const requests = this.#waiting;
      this.#waiting = [];
      void this.#round(requests)
        .catch((error: unknown) => {
          for (const { reject } of requests) reject(error);
        })
        .then(() => {
          this.#isRunning = false;
          if (this.#waiting.length > 0) this.#runSoon();
        });
    });
  }

  async #round(requests: readonly Request[]): Promise<void> {
    const { metadata, scheduler } = this.#options;
    this.#requireOpen();
    await metadata.confirmLeadership();
    // A ReadIndex also succeeds at a member that has just become a follower. The record shows whether anybody has taken
    // over.
    let recordedMs = await this.#read();
    this.counters.rounds++;
    this.#advance();
    if (recordedMs !== this.#ownEndMs) this.#hybridClock.skipTo(recordedMs);
    for (const { count, isWanted, resolve, reject } of requests) {
      if (!isWanted()) {
        reject(new RheaError("CANCELLED", "timestamps: the caller has gone"));
        continue;
      }
      while (!this.#hybridClock.hasCapacityFor(count)) {
        await sleep(scheduler, 1);
        this.#advance();
      }
      if (this.#hybridClock.lastMsOf(count) >= this.#ownEndMs) recordedMs = await this.#openWindow(recordedMs);
      this.#requireOpen();
      this.counters.timestamps += count;
      resolve(this.#hybridClock.take(count));
    }
  }

  #advance(): void {
    const { clock } = this.#options;
    this.#hybridClock.advance(clock.wallMs(), clock.monotonicMs());
  }

  async #openWindow(recordedMs: number): Promise<number> {
    const endMs = this.#hybridClock.windowEndMs();
    if (!(await this.#replace(recordedMs, endMs)))
      throw new RheaError("NOT_LEADER", `the window of timestamps no longer ends at ${recordedMs}: retry`);
    this.#ownEndMs = endMs;
    this.#options.onWindow(endMs);
    return endMs;
  }

  async #read(): Promise<number> {
    const entry = (await this.#options.metadata.scan(KEY)).find(({ key }) => key === KEY);
    return entry === undefined ? 0 : PdTimestampWindow.decode(entry.value).endMs;
  }

  #replace(fromMs: number, toMs: number): Promise<boolean> {
    this.#requireOpen();
    invariant(toMs > fromMs, `the end of the timestamps, ${fromMs}, would become ${toMs}`);
    return this.#options.metadata.compareAndPut(KEY, fromMs === 0 ? undefined : encode(fromMs), encode(toMs));
  }

  #requireOpen(): void {
    if (this.#isClosed) throw new RheaError("NOT_LEADER", "PD's leadership changed: retry");
  }
}
