/** Liveness checks: advances virtual time until a condition holds, and records a violation on timeout. */
import { InvariantError, RheaError } from "@rhea/common";
import type { EventQueue } from "@rhea/testkit";

const STEP_MS = 250;

/**
 * Polls `missing`, which describes the unmet condition, until it returns "". A promise is not awaited, because it can
 * settle only while virtual time advances. At most one is pending, and a rejection counts as unmet, so `missing` must
 * be safe to repeat. An InvariantError or a timeout is a violation, after which every wait returns at once.
 */
export interface Until {
  (limitMs: number, what: string, missing: () => string | Promise<string>): Promise<void>;
}

/** Creates the wait function of a simulation. `afterEach` runs after each event. */
export function createUntil(queue: EventQueue, violations: Error[], afterEach: () => void = () => undefined): Until {
  return async (limitMs, what, missing) => {
    const endMs = queue.nowMs + limitMs;
    let lastStatus = "no answer";
    let isPolling = false;
    const onStatus = (status: string): void => {
      lastStatus = status;
      isPolling = false;
    };
    while (violations.length === 0) {
      await queue.runUntil(queue.nowMs + STEP_MS, afterEach);
      if (lastStatus === "") return;
      if (!isPolling) {
        const result = missing();
        isPolling = true;
        if (typeof result === "string") onStatus(result);
        else
          result.then(onStatus, (error: unknown) => {
            if (error instanceof InvariantError) violations.push(error);
            onStatus(RheaError.from(error).message);
          });
      }
      if (lastStatus === "") return;
      if (queue.nowMs > endMs) violations.push(new InvariantError(`${what} within ${limitMs} ms: ${lastStatus}`));
    }
  };
}
