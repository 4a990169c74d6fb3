/**
 * Bounds the load that unknown tokens put on the API server. A review holds a slot while it runs, and for a second more
 * if it fails, so valid tokens are limited only in concurrency and invalid ones in rate.
 */
import { sleep, type Scheduler } from "@rhea/common";
import { Problem } from "../http/problem.js";

const SLOTS = 50;
const SLOTS_PER_ADDRESS = 10;
const PENALTY_MS = 1_000;
const POLL_MS = 50;
const MAX_WAIT_MS = 2_000;

export class ReviewLimit {
  readonly #scheduler: Scheduler;
  /** The client address of each slot in use. */
  readonly #slots: string[] = [];

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Rejects with SERVER_BUSY if no slot becomes free in time. */
  async run<T>(address: string, review: () => Promise<T>): Promise<T> {
    for (let waitedMs = 0; this.#isFull(address); waitedMs += POLL_MS) {
      if (waitedMs >= MAX_WAIT_MS) throw new Problem("SERVER_BUSY", "too many tokens are waiting for a review: retry");
      await sleep(this.#scheduler, POLL_MS);
    }
    this.#slots.push(address);
    const release = () => void this.#slots.splice(this.#slots.indexOf(address), 1);
    try {
      const result = await review();
      release();
      return result;
    } catch (error) {
      this.#scheduler.setTimer(PENALTY_MS, release);
      throw error;
    }
  }

  #isFull(address: string): boolean {
    return this.#slots.length >= SLOTS || this.#slots.filter((other) => other === address).length >= SLOTS_PER_ADDRESS;
  }
}
