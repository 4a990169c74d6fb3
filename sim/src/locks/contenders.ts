/**
 * The clients of a lock simulation, each with its own clock, and the check that no two consider themselves the holder
 * at once. Each grant must also have a higher fencing token than the last, and the last holder's abort signal must have
 * fired by then, unless that client is paused.
 */
import { createClient, type Lock, type RheaClient } from "@rhea/client";
import { InvariantError, RheaError, sleep } from "@rhea/common";
import { createProcessTime, type ProcessTime } from "@rhea/testkit";
import type { SimContext } from "../world/context.js";

const CONTENDERS = 5;
/** Among the keys at which regions are split. */
const NAMES = ["k07", "k16"];
/** What a call may end with while things go wrong. */
const EXPECTED = ["DEADLINE_EXCEEDED", "LEADER_NOT_AVAILABLE", "SESSION_EXPIRED", "VERSION_UNSUPPORTED", "CANCELLED"];

export interface Contender {
  readonly node: string;
  readonly time: ProcessTime;
  /** Simulation time until which it runs no timers. */
  pausedUntilMs: number;
}

/** The newest grant of a lock. */
interface Grant {
  readonly to: Contender;
  readonly lock: Lock;
  readonly token: number;
  readonly signal: AbortSignal;
}

export class Contenders {
  readonly all: readonly (Contender & { readonly client: RheaClient })[];
  /** Calls that acquire, and those of them that did. */
  operations = 0;
  completed = 0;
  /** How many have not had every lock once since `stop`. */
  running = 0;
  readonly #sim: SimContext;
  readonly #newest = new Map<string, Grant>();
  #isStopping = false;

  constructor(sim: SimContext, pd: readonly string[], count = CONTENDERS) {
    const { queue, random, net } = sim;
    this.#sim = sim;
    this.all = Array.from({ length: count }, (_, i) => {
      const node = `c${i + 1}`;
      const time = createProcessTime(queue, random, { rate: random.pick([0.99, 1, 1.01]), wallOffsetMs: 0 });
      const options = { pd, timeoutMs: random.pick([300, 2_000]), attemptTimeoutMs: random.pick([70, 300]) };
      const client = createClient(options, { ...time, net: net.processNet(node, time).net, rng: random });
      return { node, time, client, pausedUntilMs: 0 };
    });
  }

  start(): void {
    this.running = this.all.length;
    for (const one of this.all) this.#run(one, one.client).then(() => this.running--, this.#sim.onViolation);
  }

  stop(): void {
    this.#isStopping = true;
  }

  async close(): Promise<void> {
    for (const { client, time } of this.all) {
      time.kill();
      await client.close();
    }
  }

  async #run(one: Contender, client: RheaClient): Promise<void> {
    const { random } = this.#sim;
    // Few objects, so that commands that were given up meet later ones of the same acquirer.
    const locks = NAMES.map((name) => {
      const leaseMs = random.pick([200, 500, 1_200]);
      const lock = client.lock(name, { leaseMs, watchdog: random.chance(0.5), reentrant: true });
      lock.on("lost", () => this.#sim.count("lost"));
      return { name, lock, leaseMs };
    });
    while (!this.#isStopping) {
      const { name, lock, leaseMs } = random.pick(locks);
      await this.#use(one, name, lock, random.pick([0, 30, 1_000, 3_000]), leaseMs).catch((error: unknown) => {
        const { code } = RheaError.from(error);
        if (!EXPECTED.includes(code)) throw error;
        this.#sim.count(code);
      });
      await sleep(one.time.scheduler, random.between(1, 150));
    }
    for (const { name, lock } of locks) {
      await lock.lock();
      this.#onGrant(one, name, lock);
      // A failed unlock only makes the next holder wait longer.
      await lock.unlock().catch(() => undefined);
    }
  }

  async #use(one: Contender, name: string, lock: Lock, timeoutMs: number, leaseMs: number): Promise<void> {
    const { random, count } = this.#sim;
    this.operations++;
    if (!(await lock.tryLock({ timeoutMs, context: one.node }))) {
      count("refused");
      return;
    }
    this.completed++;
    this.#onGrant(one, name, lock);
    const isNested = random.chance(0.2) && (await lock.tryLock());
    // Often beyond the lease: only then does its end decide who holds the lock.
    await sleep(one.time.scheduler, random.chance(0.6) ? random.int(40) : random.int(2 * leaseMs));
    if (isNested && lock.isHeld) await lock.unlock();
    if (!lock.isHeld) return;
    if (this.#newest.get(name)?.lock !== lock) this.#fail(`${one.node} believes again that it holds ${name}`);
    await lock.unlock({ timeoutMs: random.pick([1, 1_000]) });
  }

  /** A client becomes a holder only here, so any overlap of two holders shows at this instant. */
  #onGrant(to: Contender, name: string, lock: Lock): void {
    const before = this.#newest.get(name);
    const { fencingToken: token, signal } = lock;
    this.#newest.set(name, { to, lock, token, signal });
    if (before === undefined) return;
    const what = `${to.node} gets ${name} with token ${token}, while ${before.to.node} with token ${before.token}`;
    if (token <= before.token) this.#fail(`${what} had it before`);
    // Read the signal before `isHeld`, which would abort it.
    const isUntold = !before.signal.aborted && this.#sim.queue.nowMs > before.to.pausedUntilMs;
    if (!before.signal.aborted) this.#sim.count("takenFromPaused");
    if (before.lock !== lock && before.lock.isHeld) this.#fail(`${what} believes that it holds it`);
    if (isUntold) this.#fail(`${what} has not had its signal`);
  }

  #fail(what: string): void {
    this.#sim.onViolation(new InvariantError(`at ${Math.round(this.#sim.queue.nowMs)} ms ${what}`));
  }
}
