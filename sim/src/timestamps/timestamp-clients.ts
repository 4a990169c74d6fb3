/**
 * Clients that request timestamps. Each timestamp must be unique, and greater than every one that any client had
 * received before the call began.
 */
import { createClient, type RheaClient } from "@rhea/client";
import { RheaError, sleep } from "@rhea/common";
import type { SimContext } from "../world/context.js";
import { processEnvironment } from "../world/process-environment.js";

/**
 * The longest pause between two calls of each caller of a client, ms. Several callers make calls meet a request that is
 * under way.
 */
const PAUSES_MS = [[60, 60, 60], [60, 200], [5_000]] as const;

export class TimestampClients {
  operations = 0;
  completed = 0;
  /** Callers that have not ended. */
  running = 0;
  readonly #sim: SimContext;
  readonly #pd: readonly string[];
  readonly #clients: RheaClient[] = [];
  readonly #ranges: { first: bigint; last: bigint }[] = [];
  /** The highest that any client has received. */
  #highest = 0n;
  #isStopped = false;

  constructor(sim: SimContext, pd: readonly string[]) {
    this.#sim = sim;
    this.#pd = pd;
  }

  /** Starts new clients. An old client would wait instead of going below its last timestamp, and so hide PD's error. */
  start(): void {
    const { random } = this.#sim;
    this.#isStopped = false;
    for (const pauses of PAUSES_MS) {
      const env = processEnvironment(this.#sim, `c${this.#clients.length}`);
      const client = createClient({ pd: this.#pd, timeoutMs: 4_000 }, env);
      this.#clients.push(client);
      for (const pauseMs of pauses) void this.#call(client, () => sleep(env.scheduler, random.between(0, pauseMs)));
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Calls that overlap in time have no order, but must differ too. */
  checkDistinct(): void {
    const sorted = this.#ranges.toSorted((a, b) => Number(a.first - b.first));
    const twice = sorted.find(({ first }, i) => first <= (sorted[i - 1]?.last ?? -1n));
    if (twice !== undefined) this.#sim.onViolation(new Error(`timestamp ${twice.first} was given out twice`));
  }

  async close(): Promise<void> {
    for (const client of this.#clients) await client.close();
  }

  async #call(client: RheaClient, pause: () => Promise<void>): Promise<void> {
    const { random, onViolation, count: countEvent } = this.#sim;
    this.running++;
    while (!this.#isStopped) {
      const [before, count] = [this.#highest, random.pick([1, 1, 1, 100, 65_536])];
      this.operations++;
      try {
        const first = await (count === 1 ? client.getTimestamp() : client.getTimestamps(count));
        const last = first + BigInt(count - 1);
        if (first <= before) onViolation(new Error(`timestamp ${first} was asked for after ${before} was received`));
        if (last > this.#highest) this.#highest = last;
        this.#ranges.push({ first, last });
        this.completed++;
      } catch (thrown) {
        const error = RheaError.from(thrown);
        if (error.code === "DEADLINE_EXCEEDED" || error.code === "PD_RECORDS_LOST") countEvent(error.code);
        else if (error.code !== "SHUTTING_DOWN") onViolation(error);
      }
      await pause();
    }
    this.running--;
  }
}
