/**
 * Lets a TLS port finish a burst of handshakes before it serves the new connections. libuv accepts one connection per
 * event-loop iteration, so the calls of the first clients would lengthen every iteration that the others wait for.
 * Established connections are not delayed, and a batch never waits for a client.
 */
import type { Socket } from "node:net";
import { setImmediate as nextIteration } from "node:timers/promises";
import type { Clock } from "@rhea/common";

/** Waiting connections still count as unauthenticated, so a batch must stay well within the port's limits for those. */
const MAX_BATCH = { connections: 256, ms: 2_000 } as const;
const RELEASES_PER_ITERATION = 32;

export class AcceptBatch {
  readonly #clock: Clock;
  readonly #handshaking = new Set<Socket>();
  readonly #waiting: (() => void)[] = [];
  /** Zero between batches. */
  #accepted = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(tcp: Socket): void {
    this.#handshaking.add(tcp);
    if (this.#accepted++ === 0) void this.#run();
  }

  onSecured(tcp: Socket): void {
    this.#handshaking.delete(tcp);
  }

  /** Resolves after an iteration that accepts no connection and throttles no handshake, or at a batch's limits. */
  async untilEnded(): Promise<void> {
    if (this.#accepted > 0) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  async #run(): Promise<void> {
    const endMs = this.#clock.monotonicMs() + MAX_BATCH.ms;
    for (let seen = 0; this.#accepted < MAX_BATCH.connections && this.#clock.monotonicMs() < endMs;) {
      await nextIteration();
      if (seen === this.#accepted && ![...this.#handshaking].some(isThrottled)) break;
      seen = this.#accepted;
    }
    this.#accepted = 0;
    this.#handshaking.clear();
    const waiting = this.#waiting.splice(0);
    while (waiting.length > 0) {
      for (const release of waiting.splice(0, RELEASES_PER_ITERATION)) release();
      await nextIteration();
    }
  }
}

function isThrottled(tcp: Socket): boolean {
  return tcp.isPaused() && !tcp.destroyed;
}
