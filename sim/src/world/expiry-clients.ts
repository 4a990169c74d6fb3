/**
 * The clients of an expiry simulation. They check that no key expires before its TTL or reappears afterwards, and that
 * keys without a TTL (the registers) stay linearizable.
 *
 * TTLs are measured in region time, a replicated clock that advances with log entries. The clients write in bursts, so
 * that between two bursts keys must expire without a client's write to advance that clock.
 */
import { InvariantError, RheaError, sleep, type Scheduler } from "@rhea/common";
import { createClient, type RheaClient } from "@rhea/client";
import { checkLinearizable, createHistory, registerModel, runRegisterOp } from "@rhea/linearizability";
import type { History, RegisterOp, RegisterResult } from "@rhea/linearizability";
import { createProcessTime } from "@rhea/testkit";
import { randomKey } from "./clients.js";
import type { SimContext } from "./context.js";
import { processEnvironment } from "./process-environment.js";

const CLIENTS = 4;
const REGISTERS = ["k03", "k09", "k15", "k21"];
/** Stores' clocks run up to 1% fast, and timestamps are whole ms. */
const EARLY = { ratio: 0.011, ms: 2 } as const;
/** Reads of a key after the one that found it gone. */
const READS_AFTER_EXPIRY = 6;
/** In the name of every key that is written with a TTL. */
export const EXPIRING = "/t";

type Write = (client: RheaClient, key: string, ttlMs: number) => Promise<unknown>;
const WRITES: readonly Write[] = [
  (client, key, ttlMs) => client.put(key, "v", { ttlMs }),
  (client, key, ttlMs) => client.putAll([{ key, value: "v" }], { ttlMs }),
  (client, key, ttlMs) => client.compareAndPut(key, undefined, "v", { ttlMs }),
  (client, key, ttlMs) => client.merge(key, "v", { ttlMs }),
];

/** Each returns whether the key exists. The only write must stay last, because `#isThere` usually omits it. */
const EXISTENCE_CHECKS: readonly ((client: RheaClient, key: string) => Promise<boolean>)[] = [
  async (client, key) => (await client.get(key)) !== undefined,
  (client, key) => client.containsKey(key),
  async (client, key) => (await client.ttl(key)) !== undefined,
  async (client, key) => (await client.multiGet([key]))[0] !== undefined,
  async (client, key) =>
    (await client.scan({ start: key.slice(0, 3), end: `${key}\0` })).some(({ key: one }) => String(one) === key),
  async (client, key) => !(await client.compareAndPutAll([{ key, delete: true }])),
];

/** A call that fails is a fault's doing; anything else is a bug. */
function ignoreRheaError(thrown: unknown): undefined {
  if (thrown instanceof RheaError) return undefined;
  throw thrown;
}

export class ExpiryClients {
  completed = 0;
  /** Client tasks that have not ended. */
  running = 0;
  /** Keys that expired and were written again without a TTL; false: that write may be lost. */
  readonly rewritten = new Map<string, boolean>();
  readonly #sim: SimContext;
  readonly #scheduler: Scheduler;
  readonly #clients: readonly RheaClient[];
  readonly #history: History<RegisterOp, RegisterResult>;
  readonly #lastSeen = new Map<string, string | null>();
  readonly #onGone: () => void;
  #names = 0;

  /** `onGone`: a key is found gone for the first time. */
  constructor(sim: SimContext, pd: readonly string[], onGone: () => void) {
    const { queue, random } = sim;
    const own = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
    this.#sim = sim;
    this.#scheduler = own.scheduler;
    this.#history = createHistory(own.clock);
    this.#onGone = onGone;
    this.#clients = Array.from({ length: CLIENTS }, (_, i) => {
      const env = processEnvironment(sim, `c${i}`);
      return createClient({ pd, timeoutMs: 3_000, attemptTimeoutMs: 300 }, env);
    });
  }

  get operations(): number {
    return this.#history.operations().length;
  }

  /** Starts some keys with a TTL, and some work on keys without. */
  burst(): void {
    const { random, onViolation } = this.#sim;
    const tasks = [
      ...Array.from({ length: 3 }, () => this.#writeAndAwaitExpiry(`${randomKey(random)}${EXPIRING}${this.#names++}`)),
      ...this.#clients.map((client, i) => this.#useRegisters(client, `c${i}`)),
    ];
    this.running += tasks.length;
    for (const task of tasks) task.then(() => this.running--, onViolation);
  }

  /** Reads every register once more: what was acknowledged must be there. */
  async readAll(): Promise<string> {
    for (const key of REGISTERS)
      if (!(await this.#call(this.#anyClient(), "reader", { kind: "get", key }))) return `no answer for ${key}`;
    return "";
  }

  /** Describes what is wrong with the responses for the registers, if anything. */
  check(): string | undefined {
    const verdict = checkLinearizable(this.#history, registerModel);
    return verdict.ok ? undefined : `not linearizable: key ${verdict.key}\n${verdict.witness}`;
  }

  async close(): Promise<void> {
    for (const client of this.#clients) await client.close();
  }

  #anyClient(): RheaClient {
    return this.#sim.random.pick(this.#clients);
  }

  /** Writes a key with a TTL and watches it to its end, and beyond. */
  async #writeAndAwaitExpiry(key: string): Promise<void> {
    const { queue, random, count } = this.#sim;
    const [ttlMs, beganMs] = [random.between(300, 3_000), queue.nowMs];
    const written = random.pick(WRITES)(this.#anyClient(), key, ttlMs);
    if ((await written.then(() => true, ignoreRheaError)) !== true) return;
    while (await this.#isThere(key)) await sleep(this.#scheduler, random.between(20, 200));
    const livedMs = queue.nowMs - beganMs;
    if (livedMs < ttlMs * (1 - EARLY.ratio) - EARLY.ms)
      throw new InvariantError(`${key} is gone after ${livedMs} of ${ttlMs} ms`);
    count("expired");
    this.#onGone();
    for (let i = 0; i < READS_AFTER_EXPIRY; i++)
      if (await this.#isThere(key)) throw new InvariantError(`${key} is back after it had expired`);
    if (random.chance(0.7)) return;
    // Race with the store's deletion of the expired row, which must not remove the new value.
    await sleep(this.#scheduler, random.int(1_000));
    this.rewritten.set(
      key,
      (await this.#anyClient()
        .put(key, "again")
        .then(() => true, ignoreRheaError)) === true,
    );
  }

  /** Retries until there is a response. It seldom asks by a write, which would advance region time. */
  async #isThere(key: string): Promise<boolean> {
    const { random } = this.#sim;
    for (;;) {
      const exists = random.pick(random.chance(0.1) ? EXISTENCE_CHECKS : EXISTENCE_CHECKS.slice(0, -1));
      const isThere = await exists(this.#anyClient(), key).catch(ignoreRheaError);
      if (isThere !== undefined) return isThere;
      await sleep(this.#scheduler, 10);
    }
  }

  async #useRegisters(client: RheaClient, name: string): Promise<void> {
    const { random } = this.#sim;
    for (let i = 0; i < 12; i++) {
      const [key, value] = [random.pick(REGISTERS), String(this.#names++)];
      const expected = this.#lastSeen.get(key) ?? null;
      const op = random.pick<RegisterOp>([
        { kind: "get", key },
        { kind: "get", key },
        { kind: "merge", key, value },
        { kind: "cas", key, expected, value },
        { kind: "cas", key, expected, value: null },
      ]);
      if (!(await this.#call(client, name, op))) return;
    }
  }

  /** Records one call, and returns whether it was acknowledged. A comparison is sent as `compareAndPutAll`. */
  async #call(client: RheaClient, name: string, op: RegisterOp): Promise<boolean> {
    const compareAndPut: RheaClient["compareAndPut"] = (key, expect, update) =>
      client.compareAndPutAll([{ key, expect, update }]);
    const id = this.#history.invoke(name, op);
    try {
      const result = await runRegisterOp({ ...client, compareAndPut }, op);
      this.#history.complete(id, result);
      this.completed++;
      if (op.kind === "get") this.#lastSeen.set(op.key, typeof result === "string" ? result : null);
      if (op.kind === "cas" && result === true && op.expected !== null && op.value === null)
        this.#sim.count("deletedByList");
      return true;
    } catch (thrown) {
      if (!(thrown instanceof RheaError)) throw thrown;
      if (op.kind === "get" || thrown.details.maybeApplied === false) this.#history.fail(id);
      return false;
    }
  }
}
