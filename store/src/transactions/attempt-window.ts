/**
 * Limits the attempts that a coordinator runs at once, from the first prepare to the end of the cleanup. More of them
 * would only hold their intents longer, until steps time out and their retries add to the load.
 *
 * Each flow has its own FIFO queue, and may use as much of the window as is free. So a flow that is busy, or waits for
 * an unavailable store, takes at most half of it.
 */
import type { Scheduler } from "@rhea/common";
import { MAX_WAIT_MS } from "./attempt-queue.js";

const WINDOW_KEYS = 2_048;
/** What one attempt counts as. Large attempts must leave capacity for other flows too. */
const ATTEMPT_KEYS = { min: 4, max: 256 } as const;

interface Flow {
  readonly name: string;
  usedKeys: number;
  readonly waiters: Set<() => void>;
}

export class AttemptWindow {
  readonly #scheduler: Scheduler;
  /** Those with running or waiting attempts. */
  readonly #flows = new Map<string, Flow>();
  /** The flows with waiters, in round-robin order. */
  readonly #waiting = new Set<Flow>();
  #freeKeys = WINDOW_KEYS;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Resolves to a function that must be called once when the attempt has ended, or to undefined after a timeout. */
  acquire(name: string, keys: number): Promise<(() => void) | undefined> {
    const flow = this.#flows.get(name) ?? { name, usedKeys: 0, waiters: new Set() };
    this.#flows.set(name, flow);
    if (flow.waiters.size === 0 && flow.usedKeys < this.#freeKeys) return Promise.resolve(this.#take(flow, keys));
    return new Promise((resolve) => {
      const timer = this.#scheduler.setTimer(MAX_WAIT_MS, () => {
        flow.waiters.delete(start);
        this.#dropIfIdle(flow);
        resolve(undefined);
      });
      const start = (): void => {
        timer.cancel();
        flow.waiters.delete(start);
        resolve(this.#take(flow, keys));
      };
      flow.waiters.add(start);
      this.#waiting.add(flow);
    });
  }

  #take(flow: Flow, keys: number): () => void {
    const cost = Math.min(Math.max(keys, ATTEMPT_KEYS.min), ATTEMPT_KEYS.max);
    flow.usedKeys += cost;
    this.#freeKeys -= cost;
    return () => {
      flow.usedKeys -= cost;
      this.#freeKeys += cost;
      this.#dropIfIdle(flow);
      this.#startWaiters();
    };
  }

  #startWaiters(): void {
    // A flow that is added again is visited again.
    for (const flow of this.#waiting) {
      if (flow.usedKeys >= this.#freeKeys) continue;
      const [start] = flow.waiters;
      start?.();
      this.#waiting.delete(flow);
      if (flow.waiters.size > 0) this.#waiting.add(flow);
    }
  }

  #dropIfIdle(flow: Flow): void {
    if (flow.waiters.size > 0) return;
    this.#waiting.delete(flow);
    if (flow.usedKeys === 0) this.#flows.delete(flow.name);
  }
}
