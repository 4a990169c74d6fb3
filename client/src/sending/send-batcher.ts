/**
 * Decides when a client's connections send their queues. Normally that is the end of the event-loop iteration. A busy
 * client of several stores instead waits for most of its responses, as in Nagle's algorithm, and then sends to all
 * stores together. Otherwise each store's responses would start calls for all stores, and batches would keep shrinking,
 * although a raft round costs far more than an operation.
 */
import type { Environment, TimerHandle } from "@rhea/common";

/** Fewer outstanding operations never wait. */
const MIN_OUTSTANDING = 64;
/** A queue of this many operations is sent without waiting. */
const FULL_BATCH = 512;
/** The wait ends when this share of the outstanding operations is queued. */
const QUEUED_RATIO = 3 / 4;
const MAX_WAIT_MS = 20;
/** Nothing waits for a store that has been silent this long. */
const STALLED_MS = 200;

export interface BatchedConnection {
  readonly queuedCount: number;
  /** Operations in flight, not counting long polls. */
  readonly inflightCount: number;
  readonly averageLatencyMs: number;
  readonly lastReceivedMs: number;
  sendQueued(): void;
}

export class SendBatcher {
  readonly #env: Pick<Environment, "clock" | "scheduler">;
  readonly #connections: () => Iterable<BatchedConnection>;
  #due = new Set<BatchedConnection>();
  #isScheduled = false;
  #isUrgent = false;
  #timer: TimerHandle | undefined;

  constructor(env: Pick<Environment, "clock" | "scheduler">, connections: () => Iterable<BatchedConnection>) {
    this.#env = env;
    this.#connections = connections;
  }

  /** Sends the connection's queue with the next batch. An urgent batch leaves in this event-loop iteration. */
  schedule(connection: BatchedConnection, isUrgent = false): void {
    this.#due.add(connection);
    this.#isUrgent ||= isUrgent;
    this.recheck();
  }

  /** Call it after responses have arrived, since they may end the wait. */
  recheck(): void {
    if (this.#isScheduled || this.#due.size === 0) return;
    this.#isScheduled = true;
    this.#env.scheduler.nextTurn(() => {
      this.#isScheduled = false;
      const waitMs = this.#isUrgent ? 0 : this.#waitMs();
      if (waitMs === 0) this.#send();
      else this.#timer ??= this.#env.scheduler.setTimer(waitMs, () => this.#send());
    });
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** At most the latency of the fastest store in use, so that a distant store does not set the pace for the others. */
  #waitMs(): number {
    let [stores, queued, outstanding, waitMs] = [0, 0, 0, MAX_WAIT_MS];
    const nowMs = this.#env.clock.monotonicMs();
    for (const { queuedCount, inflightCount, averageLatencyMs, lastReceivedMs } of this.#connections()) {
      if (queuedCount + inflightCount === 0 || nowMs - lastReceivedMs > STALLED_MS) continue;
      stores++;
      queued += queuedCount;
      outstanding += queuedCount + inflightCount;
      waitMs = Math.min(waitMs, averageLatencyMs);
    }
    const isBusy = stores > 1 && outstanding >= MIN_OUTSTANDING;
    return isBusy && queued < Math.min(FULL_BATCH, QUEUED_RATIO * outstanding) ? Math.floor(waitMs) : 0;
  }

  #send(): void {
    const due = this.#due;
    this.#due = new Set();
    this.#isUrgent = false;
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const connection of due) connection.sendQueued();
  }
}
