/**
 * Decides by queueing delay when a tenant's new calls are rejected. Like CoDel (RFC 8289), it tolerates a burst and
 * acts on a standing queue. An overloaded tenant then keeps only as many calls as it is served within the target
 * latency, so the queue neither grows nor runs empty.
 */
import type { Clock } from "../env.js";

const TARGET_LATENCY_MS = 500;
/**
 * An overload begins when delays have kept exceeding `delayMs` for `forMs`, and the open calls have multiplied by
 * `growth` meanwhile.
 */
const BEGIN = { delayMs: 400, forMs: 1_000, growth: 1.4 } as const;
/** A fixed number of workers slows down by itself, so a queue that does not grow is shed only beyond this delay. */
const MAX_STEADY_DELAY_MS = 3_000;
/**
 * While this many tenants are overloaded, others are shed at their first long delay. A queue of a few calls is too
 * noisy for the test of growth.
 */
const OVERLOADED_STORE_TENANTS = 4;
/** An overload ends when no delay has exceeded `delayMs` for `forMs`. */
const END = { delayMs: 100, forMs: 2_000 } as const;
/** The time constant of the throughput's moving average. */
const AVERAGING_MS = 1_000;
/** A client may send a read and its update to different stores, so credit must outlast a few calls. */
const MIN_WRITE_CREDIT = 4;
const FREQUENT_REJECTIONS = { count: 10, withinMs: 500 } as const;

export class LoadShedder {
  rejected = 0;
  readonly #clock: Clock;
  readonly #total: { rejected: number };
  readonly #overloaded: Set<LoadShedder>;
  /** The start of the current series of delays above `BEGIN.delayMs`. A gap of over `BEGIN.forMs` ends a series. */
  #firstAbove = { atMs: 0, openCalls: 0 };
  #lastAboveMs = -Infinity;
  #overloadedUntilMs = -Infinity;
  #openCalls = 0;
  /** Calls served, decayed exponentially up to `#servedAtMs`. */
  #served = 0;
  #servedAtMs = 0;
  /** Each served read lets one write exceed the limit, because rejecting an update would waste the read before it. */
  #writeCredit = 0;
  #recentRejections = { count: 0, untilMs: -Infinity };

  /** Rejections are also counted in `total`. A store's shedders share `overloaded`. */
  constructor(clock: Clock, total: { rejected: number }, overloaded = new Set<LoadShedder>()) {
    this.#overloaded = overloaded;
    this.#clock = clock;
    this.#total = total;
  }

  /** As of the last rejection. It suggests a client that retries without backoff. */
  get isRejectingOften(): boolean {
    return this.#recentRejections.count > FREQUENT_REJECTIONS.count;
  }

  /** Takes a sample of the tenant's queueing delay, on this store or another. */
  observe(delayMs: number, maxSteadyDelayMs = MAX_STEADY_DELAY_MS): void {
    if (delayMs <= END.delayMs) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#overloadedUntilMs) this.#overloadedUntilMs = nowMs + END.forMs;
    if (delayMs <= BEGIN.delayMs) return;
    if (nowMs - this.#lastAboveMs > BEGIN.forMs) this.#firstAbove = { atMs: nowMs, openCalls: this.#openCalls };
    this.#lastAboveMs = nowMs;
    const isExcessive = delayMs > maxSteadyDelayMs || this.#openCalls > 1 + BEGIN.growth * this.#firstAbove.openCalls;
    const isSustained = isExcessive && nowMs - this.#firstAbove.atMs >= BEGIN.forMs;
    if (this.#isOverloaded || !(this.#isStoreOverloaded() || isSustained)) return;
    this.#overloadedUntilMs = nowMs + END.forMs;
    this.#overloaded.add(this);
  }

  /** Admits or rejects a call as it arrives. If it returns true, the caller must call `endCall` exactly once. */
  tryBeginCall(isWrite: boolean): boolean {
    if (this.#openCalls >= this.#limit && this.#isOverloaded) {
      if (!isWrite || this.#writeCredit < 1) return this.#reject();
      this.#writeCredit--;
    }
    this.#openCalls++;
    return true;
  }

  endCall(isWrite: boolean, wasServed: boolean): void {
    const nowMs = this.#clock.monotonicMs();
    this.#openCalls--;
    this.#served = this.#served * Math.exp((this.#servedAtMs - nowMs) / AVERAGING_MS) + Number(wasServed);
    this.#servedAtMs = nowMs;
    if (wasServed && !isWrite) this.#writeCredit = Math.min(this.#writeCredit + 1, this.#limit + MIN_WRITE_CREDIT);
  }

  /**
   * Admits or rejects a call that is decoded only after it has waited, as part of a batch. Such calls are not counted
   * as open, so their delay alone decides, and no `endCall` follows. `queuedAtMs` is monotonic.
   */
  admitsQueued(queuedAtMs: number): boolean {
    const delayMs = this.#clock.monotonicMs() - queuedAtMs;
    this.observe(delayMs, 0);
    return delayMs <= TARGET_LATENCY_MS || !this.#isOverloaded || this.#reject();
  }

  get #isOverloaded(): boolean {
    return this.#clock.monotonicMs() < this.#overloadedUntilMs;
  }

  #isStoreOverloaded(): boolean {
    for (const shedder of this.#overloaded) if (!shedder.#isOverloaded) this.#overloaded.delete(shedder);
    return this.#overloaded.size >= OVERLOADED_STORE_TENANTS;
  }

  /** The number of open calls allowed during an overload: throughput times target latency (Little's law). */
  get #limit(): number {
    return Math.max(1, (this.#served / AVERAGING_MS) * TARGET_LATENCY_MS);
  }

  #reject(): false {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#recentRejections.untilMs)
      this.#recentRejections = { count: 0, untilMs: nowMs + FREQUENT_REJECTIONS.withinMs };
    this.#recentRejections.count++;
    this.rejected++;
    this.#total.rejected++;
    return false;
  }
}
