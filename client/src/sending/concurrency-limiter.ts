/**
 * An adaptive limit on outstanding calls per store. An overload queues up in the client, which retries whatever a store
 * rejects, so only the client can fail calls early. The limit applies only once the backlog keeps growing or calls time
 * out: otherwise a burst, a fixed number of workers or an outage does not activate it.
 */
import { RheaError } from "@rhea/common";

const WINDOW_MS = 500;
/** The limit is what the store serves in this time (Little's law). */
const TARGET_LATENCY_MS = 400;
const MIN_LIMIT = 256;
/**
 * An overload begins after this many consecutive windows with a growing backlog and a mean latency above the target.
 */
const OVERLOAD_WINDOWS = 3;
/** It ends this long after the last rejection. */
const COOLDOWN_MS = 2_000;

/** The calls to the regions that one store leads. */
export class StoreLoad {
  outstanding = 0;
  /** The successful calls of this window, and the sum of their latencies. */
  #served = 0;
  #latencyMs = 0;
  #overloadedWindows = 0;
  #limit = MIN_LIMIT;
  #limitedUntilMs = -Infinity;
  #error: RheaError | undefined;
  readonly #storeId: number;

  constructor(storeId: number) {
    this.#storeId = storeId;
  }

  /**
   * The error for a new call, if it exceeds the limit. A window's rejections share it, because a stack trace costs as
   * much as a call.
   */
  rejection(nowMs: number): RheaError | undefined {
    if (nowMs >= this.#limitedUntilMs || this.outstanding < this.#limit) return undefined;
    this.#limitedUntilMs = nowMs + COOLDOWN_MS;
    return (this.#error ??= new RheaError(
      "SERVER_BUSY",
      `calls arrive faster than ${this.#storeId === 0 ? "their region" : `store ${this.#storeId}`} serves them, and ${this.outstanding} are outstanding: retry later, or await some first`,
      { details: { maybeApplied: false, retryAfterMs: TARGET_LATENCY_MS } },
    ));
  }

  onServed(latencyMs: number): void {
    this.#served++;
    this.#latencyMs += latencyMs;
  }

  endWindow(nowMs: number, windowMs: number, isGrowing: boolean): void {
    const isSlow = this.#latencyMs > this.#served * TARGET_LATENCY_MS;
    this.#overloadedWindows = isGrowing && isSlow ? this.#overloadedWindows + 1 : 0;
    if (this.#overloadedWindows >= OVERLOAD_WINDOWS) this.#limitedUntilMs = nowMs + COOLDOWN_MS;
    // Calls to an unavailable region must not keep the store's other regions blocked.
    else if (this.#served === 0) this.#limitedUntilMs = -Infinity;
    this.#limit = Math.max(MIN_LIMIT, (this.#limit + (this.#served / windowMs) * TARGET_LATENCY_MS) / 2);
    this.#served = this.#latencyMs = 0;
    this.#error = undefined;
  }
}

export class ConcurrencyLimiter {
  readonly #stores = new Map<number, StoreLoad>();
  #windowStartMs = 0;
  /**
   * The largest backlog since it last drained. It covers all stores, because a fixed number of workers gathers at the
   * slowest.
   */
  #peak = 0;
  #hasDropped = false;
  #full: { readonly count: number; readonly error: RheaError } | undefined;

  of(storeId: number): StoreLoad {
    return this.#stores.getOrInsertComputed(storeId, () => new StoreLoad(storeId));
  }

  /** A call has timed out or exceeded `maxOutstanding`. That counts as growth of the backlog. */
  onDropped(): void {
    this.#hasDropped = true;
  }

  /**
   * Returns the error for a call of `count` operations that exceeds `maxOutstanding`. A window's rejections share it.
   */
  onFull(outstanding: number, maxOutstanding: number, count: number): RheaError {
    this.onDropped();
    if (this.#full?.count === count) return this.#full.error;
    const what = `${outstanding} operations of this client are outstanding, its limit is ${maxOutstanding} (maxOutstanding)`;
    const error = new RheaError("SERVER_BUSY", `${what}, and this call takes ${count}: await some first`, {
      details: { maybeApplied: false },
    });
    this.#full = { count, error };
    return error;
  }

  /** Call this several times per window while calls are outstanding. */
  tick(nowMs: number, outstanding: number): void {
    if (outstanding < this.#peak / 4) this.#peak = outstanding;
    const windowMs = nowMs - this.#windowStartMs;
    if (windowMs < WINDOW_MS) return;
    const isGrowing = this.#hasDropped || outstanding > 1.02 * this.#peak;
    for (const load of this.#stores.values()) load.endWindow(nowMs, windowMs, isGrowing);
    this.#peak = Math.max(this.#peak, outstanding);
    this.#hasDropped = false;
    this.#full = undefined;
    this.#windowStartMs = nowMs;
  }
}
