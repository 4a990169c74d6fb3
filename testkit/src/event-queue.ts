/** The discrete-event queue that drives virtual time. Ties run in scheduling order, so a seed replays exactly. */
import type { TimerHandle } from "@rhea/common";
import { drainMicrotasks } from "./env-node/drain.js";

/** An event is its own timer handle, which saves a closure: tens of thousands are created per virtual second. */
class Event implements TimerHandle {
  readonly atMs: number;
  readonly delayMs: number;
  readonly order: number;
  run: (() => void) | undefined;

  constructor(nowMs: number, delayMs: number, order: number, run: () => void) {
    this.atMs = nowMs + delayMs;
    this.delayMs = delayMs;
    this.order = order;
    this.run = run;
  }

  cancel(): void {
    this.run = undefined;
  }
}

const isBefore = (a: Event, b: Event): boolean => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);

/** The queue of all events. Time begins at 0. */
export class EventQueue {
  /** A binary min-heap by `isBefore`. A cancelled event stays in it, and is skipped when it reaches the top. */
  readonly #heap: Event[] = [];
  #nowMs = 0;
  #order = 0;
  #count = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** How many events have run. */
  get count(): number {
    return this.#count;
  }

  /** The original delays of the pending events, shortest first. */
  get delays(): number[] {
    return this.#heap.flatMap(({ run, delayMs }) => (run === undefined ? [] : [delayMs])).sort((a, b) => a - b);
  }

  /** Schedules `run` after `delayMs` (>= 0) of virtual time. */
  plan(delayMs: number, run: () => void): TimerHandle {
    const heap = this.#heap;
    const event = new Event(this.#nowMs, Math.max(0, delayMs), this.#order++, run);
    let at = heap.push(event) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = heap[parent];
      if (above === undefined || !isBefore(event, above)) break;
      heap[at] = above;
      at = parent;
    }
    heap[at] = event;
    return event;
  }

  /** Runs events until the given time; after each one promises settle, then `afterEach` runs. */
  async runUntil(untilMs: number, afterEach?: () => void): Promise<void> {
    await drainMicrotasks();
    while (this.runNext(untilMs)) {
      await drainMicrotasks();
      afterEach?.();
    }
    this.#nowMs = Math.max(this.#nowMs, untilMs);
  }

  /** Runs the next event; false if none is due by `untilMs`. */
  runNext(untilMs = Infinity): boolean {
    for (let next = this.#heap[0]; next !== undefined && next.atMs <= untilMs; next = this.#heap[0]) {
      this.#dropFirst();
      if (next.run === undefined) continue;
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
      this.#count++;
      next.run();
      return true;
    }
    return false;
  }

  /** Advances the clock without running events. Overdue ones then run late, in order. */
  stall(ms: number): void {
    this.#nowMs += ms;
  }

  #dropFirst(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      let least = heap[child];
      if (least === undefined) break;
      const right = heap[child + 1];
      if (right !== undefined && isBefore(right, least)) {
        child++;
        least = right;
      }
      if (!isBefore(least, last)) break;
      heap[at] = least;
      at = child;
    }
    heap[at] = last;
  }
}
