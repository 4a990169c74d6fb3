/** A queue of keys to work on, with the rules of client-go's work queue. */
import { InvariantError, backoffMs, type Clock, type Scheduler, type TimerHandle } from "@rhea/common";
import type { QueueMetrics } from "./metrics.js";

const BACKOFF = { firstMs: 100, maxMs: 60_000 };

export interface WorkQueueOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly metrics?: QueueMetrics | undefined;
}

/**
 * A deduplicating queue. A key that is added while it is being processed is queued again afterwards.
 * Invariant: at most one worker processes a key at a time.
 */
export class WorkQueue {
  readonly #options: WorkQueueOptions;
  /** Invariant: every waiting key is dirty; a dirty key that does not wait is being worked on. */
  readonly #waiting: string[] = [];
  /** Dirty key -> when it was added. */
  readonly #dirty = new Map<string, number>();
  /** Key worked on -> when it was taken. */
  readonly #working = new Map<string, number>();
  readonly #delays = new Map<string, { readonly dueMs: number; readonly timer: TimerHandle }>();
  readonly #failures = new Map<string, number>();
  readonly #idleWorkers: ((key: string | undefined) => void)[] = [];
  #isClosed = false;

  constructor(options: WorkQueueOptions) {
    this.#options = options;
  }

  /** Adds a key now. A delay that was set for it stays set. */
  add(key: string): void {
    if (this.#isClosed || this.#dirty.has(key)) return;
    this.#options.metrics?.added();
    this.#dirty.set(key, this.#options.clock.monotonicMs());
    if (!this.#working.has(key)) this.#enqueue(key);
  }

  /** Adds a key after `delayMs`; of several delays for one key the earliest counts. */
  addAfter(key: string, delayMs: number): void {
    if (this.#isClosed) return;
    if (delayMs <= 0) {
      this.add(key);
      return;
    }
    const dueMs = this.#options.clock.monotonicMs() + delayMs;
    const present = this.#delays.get(key);
    if (present !== undefined && present.dueMs <= dueMs) return;
    present?.timer.cancel();
    const timer = this.#options.scheduler.setTimer(delayMs, () => {
      this.#delays.delete(key);
      this.add(key);
    });
    this.#delays.set(key, { dueMs, timer });
  }

  /** Adds a key after a delay that doubles, from 0.1 to 60 s, with each call since {@link WorkQueue.forget}. */
  addRateLimited(key: string): void {
    const count = this.#failures.get(key) ?? 0;
    this.#failures.set(key, count + 1);
    this.#options.metrics?.retried();
    this.addAfter(key, backoffMs(BACKOFF, count));
  }

  /** Resets a key's backoff. */
  forget(key: string): void {
    this.#failures.delete(key);
  }

  /** Returns how often a key was added rate-limited since it was forgotten. */
  retries(key: string): number {
    return this.#failures.get(key) ?? 0;
  }

  /** Takes the next key, waiting for one; undefined once the queue is closed. {@link WorkQueue.done} must follow. */
  take(): Promise<string | undefined> {
    if (this.#isClosed) return Promise.resolve(undefined);
    const key = this.#next();
    return key === undefined ? new Promise((resolve) => this.#idleWorkers.push(resolve)) : Promise.resolve(key);
  }

  /** Ends work on a key that was taken. */
  done(key: string): void {
    const takenAt = this.#working.get(key);
    if (takenAt === undefined) throw new InvariantError(`work queue: done("${key}") without take`);
    this.#working.delete(key);
    this.#options.metrics?.finished((this.#options.clock.monotonicMs() - takenAt) / 1000);
    if (this.#dirty.has(key)) this.#enqueue(key);
  }

  /** Keys that wait now; delayed keys and those worked on do not count. */
  get depth(): number {
    return this.#waiting.length;
  }

  /** Drops all keys and delays, and wakes the idle workers. */
  close(): void {
    this.#isClosed = true;
    for (const { timer } of this.#delays.values()) timer.cancel();
    this.#delays.clear();
    this.#waiting.length = 0;
    this.#dirty.clear();
    this.#options.metrics?.depth(0);
    for (const worker of this.#idleWorkers.splice(0)) worker(undefined);
  }

  #enqueue(key: string): void {
    this.#waiting.push(key);
    this.#options.metrics?.depth(this.#waiting.length);
    this.#idleWorkers.shift()?.(this.#next());
  }

  #next(): string | undefined {
    const { clock, metrics } = this.#options;
    const key = this.#waiting.shift();
    if (key === undefined) return undefined;
    const now = clock.monotonicMs();
    metrics?.depth(this.#waiting.length);
    metrics?.taken((now - (this.#dirty.get(key) ?? now)) / 1000);
    this.#dirty.delete(key);
    this.#working.set(key, now);
    return key;
  }
}
