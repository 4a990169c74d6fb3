/** Decides by queueing delay when a tenant's new calls are rejected. Like CoDel (RFC 8289), it tolerates a burst and acts on a standing queue. */

const TARGET_DELAY_MS = 500;
/** An overload begins when the delay has kept exceeding the target for this long, and ends when it has not for as long. */
const INTERVAL_MS = 2_000;

export class LoadShedder {
  #firstAboveMs = 0;
  #lastAboveMs = -Infinity;

  /** `delayMs`: how long the oldest call has waited in the queue that the new call would join. */
  rejects(delayMs: number, nowMs: number): boolean {
    if (delayMs <= TARGET_DELAY_MS) return false;
    if (nowMs - this.#lastAboveMs > INTERVAL_MS) this.#firstAboveMs = nowMs;
    this.#lastAboveMs = nowMs;
    return nowMs - this.#firstAboveMs >= INTERVAL_MS;
  }
}
