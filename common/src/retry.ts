import type { Rng } from "./env.js";
import { RheaError } from "./errors.js";

export interface RetryPolicy {
  /** The most attempts, including the first. Default: no limit. */
  readonly attempts?: number;
  /** `error` is `RheaError.from(thrown)`. Default: every error is retried. */
  readonly isRetryable?: (error: RheaError, thrown: unknown) => boolean;
  /** Awaited between attempts, usually to sleep. `retries` is 0 before the first retry. Default: no delay. */
  readonly beforeRetry?: (error: RheaError, retries: number) => unknown;
}

/**
 * Repeats `attempt` until it resolves. When the policy gives up, rejects with what the last attempt threw. The policy's
 * callbacks may throw to end with another error.
 */
export async function retry<T>(attempt: () => Promise<T>, policy: RetryPolicy): Promise<T> {
  const { attempts = Infinity, isRetryable, beforeRetry } = policy;
  for (let retries = 0; ; retries++) {
    try {
      return await attempt();
    } catch (thrown) {
      const error = RheaError.from(thrown);
      if (isRetryable?.(error, thrown) === false || retries + 1 >= attempts) throw thrown;
      await beforeRetry?.(error, retries);
    }
  }
}

/**
 * Exponential backoff: `firstMs`, doubled for each of the earlier `retries`, up to `maxMs`. With `rng`, it is reduced
 * by up to half as jitter.
 */
export function backoffMs(limits: { firstMs: number; maxMs: number }, retries: number, rng?: Rng): number {
  const fullMs = Math.min(limits.firstMs * 2 ** retries, limits.maxMs);
  return rng === undefined ? fullMs : fullMs / 2 + rng.int(Math.ceil(fullMs / 2) + 1);
}
