import { setTimeout } from "node:timers/promises";
import { RheaError, backoffMs } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";

export interface RetryOptions {
  readonly signal?: AbortSignal | undefined;
  /** The longest wait before the first retry; it doubles with each further one. Defaults to 100. */
  readonly backoffMs?: number;
}

/** Retried although its code is not retryable. The code is reported if the refusal persists. */
export class RetryableRefusal extends RheaError {}

const MAX_ATTEMPTS = 8;
/** No retry starts later than this after the first failure. */
const RETRY_WINDOW_MS = 30_000;

/**
 * Repeats `attempt` after retryable errors, with exponential backoff and jitter. `action` completes "cannot ...". The
 * final error must keep the original as its `cause`, where the agent looks for a `details.summary` to report.
 */
export async function withRetries<T>(
  action: string,
  { signal, backoffMs: firstMs = 100 }: RetryOptions,
  attempt: () => Promise<T>,
): Promise<T> {
  let deadline: number | undefined;
  for (let attempts = 1; ; attempts++) {
    try {
      signal?.throwIfAborted();
      if (attempts > 1)
        await setTimeout(backoffMs({ firstMs, maxMs: Infinity }, attempts - 2, nodeRng), null, { signal });
      return await attempt();
    } catch (cause) {
      if (signal?.aborted) throw new RheaError("CANCELLED", `cannot ${action}: cancelled`, { cause });
      const error = RheaError.from(cause);
      const { code, message } = error;
      const retryable = error.retryable || cause instanceof RetryableRefusal;
      deadline ??= performance.now() + RETRY_WINDOW_MS;
      if (retryable && attempts < MAX_ATTEMPTS && performance.now() < deadline) continue;
      throw new RheaError(code, `cannot ${action}${retryable ? ` after ${attempts} attempts` : ""}: ${message}`, {
        cause,
      });
    }
  }
}
