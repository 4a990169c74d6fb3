/** Time for tests that move it by hand: one exact clock, shared by all that the test runs. */
import type { Clock, Scheduler } from "@rhea/common";
import { drainMicrotasks } from "./env-node/drain.js";
import { EventQueue } from "./event-queue.js";

/** Resolves when every promise callback that can run now has run. */
export async function settle(): Promise<void> {
  await Promise.resolve(); // from outside a promise callback, Node would take up its tick queue first
  await drainMicrotasks();
}

/** An event queue with the clock and the scheduler that run on it. */
export class VirtualTime extends EventQueue {
  /** What the wall clock shows at time 0. */
  wallOffsetMs = 1_700_000_000_000;
  readonly clock: Clock = { monotonicMs: () => this.nowMs, wallMs: () => this.wallOffsetMs + this.nowMs };
  readonly scheduler: Scheduler = {
    setTimer: (delayMs, run) => this.plan(delayMs, run),
    nextTurn: (run) => void this.plan(0, run),
  };

  /** Lets `ms` pass. */
  async advance(ms: number): Promise<void> {
    const endMs = this.nowMs + ms;
    await settle();
    await this.runUntil(endMs);
  }

  /** Runs what can run without time passing. */
  settle(): Promise<void> {
    return this.advance(0);
  }

  /** Lets time pass until `holds`. Throws if that takes more than `limitMs`. */
  async until(what: string, holds: () => boolean, limitMs = 20_000): Promise<void> {
    const endMs = this.nowMs + limitMs;
    await settle();
    while (!holds()) {
      if (!this.runNext(endMs)) throw new Error(`${what}: not within ${limitMs} ms`);
      await drainMicrotasks();
    }
  }

  /**
   * Lets time pass until the promise has ended and nothing more happens at that moment; gives its outcome. Throws after
   * `limitMs`.
   */
  async finish<T>(promise: Promise<T>, limitMs = 120_000): Promise<T> {
    let hasEnded = false;
    const end = (): boolean => (hasEnded = true);
    promise.then(end, end);
    await this.until("the end of a call", () => hasEnded, limitMs);
    await this.settle();
    return promise;
  }
}
