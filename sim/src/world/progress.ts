/** Liveness checks: advances virtual time until a condition holds, and records a violation on timeout. */
import { InvariantError, RheaError } from "@rhea/common";
import type { EventQueue } from "@rhea/testkit";

const STEP_MS = 250;

/** Polls `missing` until it returns "". */
export interface Until {
  (limitMs: number, what: string, missing: () => string | Promise<string>): Promise<void>;
}

/** Makes it for a simulation, which ends with its first violation. `afterEach` runs after each event. */
export function createUntil(queue: EventQueue, violations: Error[], afterEach: () => void = () => undefined): Until {
  return async (limitMs, what, missing) => {
    const endMs = queue.nowMs + limitMs;
    let lastStatus = "no answer";
    let isAsking = false;
    const hear = (words: string): void => {
      lastStatus = words;
      isAsking = false;
    };
    while (violations.length === 0) {
      await queue.runUntil(queue.nowMs + STEP_MS, afterEach);
      if (lastStatus === "") return;
      if (!isAsking) {
        const answer = missing();
        isAsking = true;
        if (typeof answer === "string") hear(answer);
        else
          answer.then(hear, (error: unknown) => {
            hear(RheaError.from(error).message);
          });
      }
      if (lastStatus === "") return;
      if (queue.nowMs > endMs) violations.push(new InvariantError(`${what} within ${limitMs} ms: ${lastStatus}`));
    }
  };
}
