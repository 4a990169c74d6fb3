/** Test helpers that await a value or an expected error. */
import assert from "node:assert/strict";
import { RheaError, sleep, type Scheduler } from "@rhea/common";

const RETRY_MS = 20;

/**
 * Returns a function that retries `attempt` until it yields a value. After sleeping `limitMs` in total, it rejects with
 * the last error as the cause.
 */
export function polling(scheduler: Scheduler, limitMs: number) {
  return async <T>(what: string, attempt: () => T | undefined | Promise<T | undefined>): Promise<T> => {
    let last: unknown;
    for (let sleptMs = 0; sleptMs < limitMs; sleptMs += RETRY_MS) {
      try {
        const value = await attempt();
        if (value !== undefined) return value;
      } catch (error) {
        last = error;
      }
      await sleep(scheduler, RETRY_MS);
    }
    throw new Error(`${what}: did not happen`, { cause: last });
  };
}

/** The RheaError with which a call is rejected. Any other outcome fails the test. */
export async function rejection(call: Promise<unknown>): Promise<RheaError> {
  const error = await call.then(
    () => assert.fail("it should have been rejected"),
    (thrown: unknown) => thrown,
  );
  assert.ok(error instanceof RheaError, String(error));
  return error;
}

export const succeeds = (call: Promise<unknown>): Promise<boolean> => call.then(() => true).catch(() => false);
