/**
 * Limits the attempts that a coordinator runs at once, from the first prepare to the last resolve. More of them
 * would only hold their intents longer, until steps time out and their retries add to the load.
 *
 * Each flow has its own FIFO queue, and may use as much of the window as is free. So a flow that is busy, or waits for
 * an unavailable store, takes at most half of it. Its attempts are also limited in number, by how long they take.
 */
import type { Environment } from "@rhea/common";
import { MAX_WAIT_MS } from "./attempt-queue.js";

const WINDOW_KEYS = 2_048;
/** What one attempt counts as. Large attempts must leave capacity for other flows too. */
const ATTEMPT_KEYS = { min: 4, max: 256 } as const;
/** A flow's limit on running attempts. */
const LIMIT = { min: 8, initial: 64, max: 256, maxGrowth: 2 } as const;
/** An attempt has three steps or more, so within this time each stays well below its timeout. */
const TARGET_MS = 2_000;

interface Flow {
  readonly name: string;
  usedKeys: number;
  running: number;
  limit: number;
  readonly waiters: Set<() => void>;
}

export class AttemptWindow {
  readonly #env: Pick<Environment, "clock" | "scheduler">;
  /** Those with running or waiting attempts. */
  readonly #flows = new Map<string, Flow>();
  /** The flows with waiters, in round-robin order. */
  readonly #waiting = new Set<Flow>();
  #freeKeys = WINDOW_KEYS;

  constructor(env: Pick<Environment, "clock" | "scheduler">) {
    this.#env = env;
  }

  /**
   * Resolves to a function that must be called once when the attempt has ended, or to undefined after a timeout. `name`
   * identifies the flow: the attempts of one user that need the same stores.
   */
  acquire(name: string, keys: number): Promise<(() => void) | undefined> {
    const flow = this.#flows.get(name) ?? { name, usedKeys: 0, running: 0, limit: LIMIT.initial, waiters: new Set() };
    this.#flows.set(name, flow);
    if (flow.waiters.size === 0 && this.#mayStart(flow)) return Promise.resolve(this.#take(flow, keys));
    return new Promise((resolve) => {
      const timer = this.#env.scheduler.setTimer(MAX_WAIT_MS, () => {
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

  #mayStart({ usedKeys, running, limit }: Flow): boolean {
    return usedKeys < this.#freeKeys && running < limit;
  }

  #take(flow: Flow, keys: number): () => void {
    const cost = Math.min(Math.max(keys, ATTEMPT_KEYS.min), ATTEMPT_KEYS.max);
    const [startMs, { limit }] = [this.#env.clock.monotonicMs(), flow];
    flow.running++;
    flow.usedKeys += cost;
    this.#freeKeys -= cost;
    return () => {
      // Under overload, the duration is proportional to the limit under which the attempt began.
      const factor = Math.min(TARGET_MS / (this.#env.clock.monotonicMs() - startMs), LIMIT.maxGrowth);
      flow.limit = Math.min(Math.max(limit * factor, LIMIT.min), LIMIT.max);
      flow.running--;
      flow.usedKeys -= cost;
      this.#freeKeys += cost;
      this.#dropIfIdle(flow);
      this.#startWaiters();
    };
  }

  #startWaiters(): void {
    // A flow that is added again is visited again.
    for (const flow of this.#waiting) {
      if (!this.#mayStart(flow)) continue;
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
