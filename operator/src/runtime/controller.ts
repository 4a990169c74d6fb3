/**
 * Workers that take keys from a queue and reconcile them.
 *
 * The queue hands a key to one worker at a time, so reconciles of one object never overlap. That needs `done` after
 * every `take`, which is why a reconcile's error never leaves the worker's loop.
 */
import { RheaError, type Clock, type Logger } from "@rhea/common";
import type { ReconcileOutcome } from "./metrics.js";
import type { WorkQueue } from "./work-queue.js";

/** A set of workers. */
export interface Controller {
  start(): void;
  /**
   * Fires the signal, closes the queue and waits for the reconciles under way. The signal fires synchronously, so the
   * caller can then break connections without the resulting errors counting as failures.
   */
  close(): Promise<void>;
}

export interface ControllerOptions {
  /** For logs and metrics: `rheacluster`. */
  readonly name: string;
  readonly queue: WorkQueue;
  /**
   * Reconciles one object. Without `requeueAfterMs`, it runs again only after a change. `signal` aborts when the
   * controller closes.
   */
  readonly reconcile: (key: string, signal: AbortSignal) => Promise<{ readonly requeueAfterMs?: number }>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Keys worked on at a time. Default 1. */
  readonly workers?: number;
  readonly metrics?: { reconciled(controller: string, outcome: ReconcileOutcome, seconds: number): void } | undefined;
}

/**
 * Creates a controller. A failed reconcile is logged and requeued after the error's `retryAfterMs`, or else with
 * backoff. Success resets the backoff.
 */
export function createController(options: ControllerOptions): Controller {
  const { name, queue, clock, logger } = options;
  const closing = new AbortController();
  let workers: Promise<void>[] = [];

  async function reconcile(key: string): Promise<ReconcileOutcome> {
    try {
      const { requeueAfterMs } = await options.reconcile(key, closing.signal);
      queue.forget(key);
      if (requeueAfterMs === undefined) return "success";
      queue.addAfter(key, requeueAfterMs);
      return "requeue_after";
    } catch (thrown) {
      if (closing.signal.aborted) return "success"; // cancelled by close()
      const error = RheaError.from(thrown);
      // A conflict only means that the cache was stale.
      logger.log(error.code === "KUBE_CONFLICT" ? "info" : "error", "reconcile failed", {
        controller: name,
        key,
        code: error.code,
        error: error.message,
        retries: queue.retries(key),
        ...(error.code === "INTERNAL" ? { stack: error.stack } : {}),
      });
      if (error.details.retryAfterMs === undefined) queue.addRateLimited(key);
      else queue.addAfter(key, error.details.retryAfterMs);
      return "error";
    }
  }

  async function work(): Promise<void> {
    for (let key = await queue.take(); key !== undefined; key = await queue.take()) {
      const startedAt = clock.monotonicMs();
      const outcome = await reconcile(key);
      options.metrics?.reconciled(name, outcome, (clock.monotonicMs() - startedAt) / 1000);
      queue.done(key);
    }
  }

  return {
    start() {
      if (workers.length === 0) workers = Array.from({ length: options.workers ?? 1 }, work);
    },
    async close() {
      closing.abort();
      queue.close();
      await Promise.all(workers);
    },
  };
}
