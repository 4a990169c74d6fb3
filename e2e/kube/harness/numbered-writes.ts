/** A writer for specs that may lose the latest writes: it records when each one was acknowledged. */
import assert from "node:assert/strict";
import { sleep } from "./wait.js";

export interface NumberedWrites {
  /** How many writes were acknowledged so far. */
  count(): number;
  /** Throws if a write has failed. */
  stop(): Promise<void>;
  /**
   * Checks that the surviving writes have no gap, and returns how long before `lossMs` (Unix time) the first lost write
   * was acknowledged. Returns 0 if no earlier write is lost.
   */
  lostMs(surviving: readonly number[], lossMs: number): number;
}

/** Calls `write` with 0, 1, 2 and so on, one at a time. */
export function startNumberedWrites(write: (number: number) => Promise<unknown>, pauseMs: number): NumberedWrites {
  const acknowledgedMs: number[] = [];
  const stop = new AbortController();
  const running = (async () => {
    while (!stop.signal.aborted) {
      await write(acknowledgedMs.length);
      acknowledgedMs.push(Date.now());
      await sleep(pauseMs);
    }
  })();
  running.catch(() => undefined); // thrown by stop()
  return {
    count: () => acknowledgedMs.length,
    stop() {
      stop.abort();
      return running;
    },
    lostMs(surviving, lossMs) {
      assert.deepEqual(
        surviving.toSorted((a, b) => a - b),
        [...surviving.keys()],
      );
      return Math.max(0, lossMs - (acknowledgedMs[surviving.length] ?? lossMs));
    },
  };
}
