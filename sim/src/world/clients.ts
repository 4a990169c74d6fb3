/**
 * The clients of a store simulation: real ones, each with one call at a time, and the history of their responses. Every
 * written value is unique. A write that fails stays open in the history, unless the client knows that it was not
 * applied.
 */
import { RheaError, isInRange, type Scheduler, type TimerHandle } from "@rhea/common";
import { createAdmin, createClient, type Admin, type RheaClient } from "@rhea/client";
import {
  checkLinearizable,
  createHistory,
  registerModel,
  runRegisterOp,
  sequenceModel,
  type History,
  type RegisterOp,
  type RegisterResult,
  type SequenceOp,
  type SequenceResult,
} from "@rhea/linearizability";
import { createProcessTime, type EventQueue, type SimNet, type SimRandom } from "@rhea/testkit";
import type { SimContext } from "./context.js";
import { processEnvironment } from "./process-environment.js";

const CLIENTS = 12;
const KEYS = 24;
const SEQUENCES = 3;
const TIMEOUT_MS = 4_000;

/** What the clients of a simulation share. */
export interface ClientsOptions {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly net: Pick<SimNet, "processNet">;
  /**
   * Ms that a client sleeps after a call that failed, beside its pause: pending calls are expensive to simulate.
   * Default 0.
   */
  readonly backoffMs?: number;
  /** The timeout of a call; default 4,000. */
  readonly timeoutMs?: number;
  /** They read more, and from all replicas in turn. Default: from leaders. */
  readonly readsAnywhere?: boolean;
  /** Default 12. */
  readonly clientCount?: number;
  /** Addresses of PD's members. */
  readonly pd: readonly string[];
  /** The prefix of their names and values; default none. */
  readonly prefix?: string;
  /** Ms between two calls of a client, on average. */
  readonly pauseMs: number;
  /** Once there are this many operations, clients slow down. */
  readonly wanted: number;
  onViolation(error: Error): void;
}

/** One client: calls, sleeps, calls. */
interface Caller {
  readonly name: string;
  readonly client: RheaClient;
  readonly scheduler: Scheduler;
  calls: number;
  /** Undefined while a call is in progress. */
  pauseTimer?: TimerHandle | undefined;
}

/**
 * The name of a key of the workload, drawn. Random splits use these keys too, and other workloads rely on their form,
 * `k00` to `k23`: they place keys among them to be split apart, or under one (`k03/a`) to stay in one region.
 */
export function randomKey(random: SimRandom): string {
  return keyOf(random.int(KEYS));
}

function keyOf(n: number): string {
  return `k${String(n).padStart(2, "0")}`;
}

/** An administrator's `rheactl`. */
export function createSimAdmin(sim: SimContext, pd: readonly string[]): Admin {
  return createAdmin({ pd, timeoutMs: 2_000 }, processEnvironment(sim, "admin"));
}

/** Call `start`, then `stop` after the faults, then `readAll` so that lost writes show, and finally `check`. */
export class Clients {
  readonly history: History<RegisterOp, RegisterResult>;
  completed = 0;
  /** How many have not finished since `stop`. */
  running = 0;
  readonly #options: ClientsOptions;
  readonly #sequences: History<SequenceOp, SequenceResult>;
  readonly #callers: readonly Caller[];
  readonly #lastSeen = new Map<string, string | null>();
  #isStopping = false;
  #burstUntilMs = 0;
  #burstKeys: readonly string[] = [];

  constructor(options: ClientsOptions) {
    const { queue, random, net, pd, prefix = "", clientCount = CLIENTS, timeoutMs = TIMEOUT_MS } = options;
    const { clock } = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
    const attemptTimeoutMs = random.pick([70, 300, 800]);
    const readFrom = options.readsAnywhere === true ? "any" : "leader";
    this.#options = options;
    this.history = createHistory(clock);
    this.#sequences = createHistory(clock);
    this.#callers = Array.from({ length: clientCount }, (_, i) => {
      const name = `${prefix}c${i}`;
      const time = createProcessTime(queue, random, { rate: 1, wallOffsetMs: random.between(-1000, 1000) });
      const env = { ...time, net: net.processNet(name, time).net, rng: random };
      const client = createClient({ pd, timeoutMs, attemptTimeoutMs, readFrom }, env);
      return { name, client, scheduler: time.scheduler, calls: 0 };
    });
  }

  /** How many calls for keys were begun. */
  get operations(): number {
    return this.history.operations().length;
  }

  start(): void {
    this.running = this.#callers.length;
    for (const caller of this.#callers) this.#pause(caller, this.#options.random.int(this.#options.pauseMs));
  }

  stop(): void {
    this.#isStopping = true;
  }

  /** Everybody calls at once, several times, for keys in [start, end); an empty end is that of the keyspace. */
  burst(start: string, end: string): void {
    const { queue, random } = this.#options;
    const keys = Array.from({ length: KEYS }, (_, i) => keyOf(i));
    this.#burstKeys = keys.filter((key) => isInRange(key, start, end));
    this.#burstUntilMs = this.#burstKeys.length === 0 ? 0 : queue.nowMs + 40;
    for (const caller of this.#callers) {
      if (caller.pauseTimer === undefined) continue;
      caller.pauseTimer.cancel();
      this.#pause(caller, random.fraction() * 10);
    }
  }

  /**
   * Adds a final read of every key and sequence to the history. Resolves to "", as `until` expects, and can be repeated
   * if it rejects.
   */
  async readAll(): Promise<string> {
    const [reader] = this.#callers;
    for (let i = 0; i < KEYS; i++) {
      const [key, sequence] = [keyOf(i), `q${i % SEQUENCES}`];
      const read = this.history.invoke("reader", { kind: "get", key });
      this.history.complete(read, (await reader?.client.get(key))?.toString() ?? null);
      const latest = this.#sequences.invoke("reader", { kind: "latest", key: sequence });
      this.#sequences.complete(latest, (await reader?.client.getLatestSequence(sequence)) ?? 0);
    }
    return "";
  }

  /** Describes what is wrong with the responses that they received, if anything. */
  check(): string | undefined {
    const verdict = checkLinearizable(this.history, registerModel);
    if (!verdict.ok) return `not linearizable: key ${verdict.key}\n${verdict.witness}`;
    const numbers = checkLinearizable(this.#sequences, sequenceModel);
    return numbers.ok ? undefined : `numbers given twice or lost: sequence ${numbers.key}\n${numbers.witness}`;
  }

  async close(): Promise<void> {
    for (const { client } of this.#callers) await client.close();
  }

  get #isBursting(): boolean {
    return this.#options.queue.nowMs < this.#burstUntilMs;
  }

  #pause(caller: Caller, durationMs: number): void {
    caller.pauseTimer = caller.scheduler.setTimer(durationMs, () => {
      caller.pauseTimer = undefined;
      if (this.#isStopping) this.running--;
      else
        this.#call(caller).then(
          (isDone) => this.#pause(caller, this.#randomPauseMs(isDone)),
          (error: unknown) => this.#options.onViolation(RheaError.from(error)),
        );
    });
  }

  #randomPauseMs(wasDone: boolean): number {
    const { random, pauseMs, wanted, backoffMs = 0 } = this.#options;
    // Once there are enough operations, time is for the faults.
    const slowdown = this.operations < wanted ? 2 : 6;
    return random.fraction() * (this.#isBursting ? 4 : slowdown * pauseMs) + (wasDone ? 0 : backoffMs);
  }

  /** Returns whether the call was acknowledged. */
  async #call(caller: Caller): Promise<boolean> {
    const { random } = this.#options;
    const { name, client } = caller;
    const value = `${name}-${caller.calls++}`;
    if (random.chance(0.1)) return this.#takeNumber(caller);
    const key = this.#isBursting ? random.pick(this.#burstKeys) : randomKey(random);
    const isRead = this.#options.readsAnywhere === true && random.chance(0.4);
    const op: RegisterOp = isRead ? { kind: "get", key } : drawOperation(random, key, value, this.#lastSeen);
    const id = this.history.invoke(name, op);
    try {
      const result = await runRegisterOp(client, op);
      this.completed++;
      this.history.complete(id, result);
      if (op.kind === "get") this.#lastSeen.set(op.key, typeof result === "string" ? result : null);
      else if (op.kind === "delete") this.#lastSeen.set(op.key, null);
      else if (op.kind === "put" || (op.kind === "cas" && result === true)) this.#lastSeen.set(op.key, op.value);
      return true;
    } catch (thrown) {
      // Outcome unknown unless the client is certain; reads have no effect either way.
      if (!(thrown instanceof RheaError)) throw thrown;
      if (op.kind === "get" || thrown.details.maybeApplied === false) this.history.fail(id);
      return false;
    }
  }

  async #takeNumber({ name, client }: Caller): Promise<boolean> {
    const key = `q${this.#options.random.int(SEQUENCES)}`;
    const id = this.#sequences.invoke(name, { kind: "next", key, step: 1 });
    try {
      this.#sequences.complete(id, (await client.getSequence(key)).start);
      this.completed++;
      return true;
    } catch (thrown) {
      if (!(thrown instanceof RheaError)) throw thrown;
      if (thrown.details.maybeApplied === false) this.#sequences.fail(id);
      return false;
    }
  }
}

/**
 * `held` has the last known value of each key. Most comparisons therefore succeed, and one that is applied twice is
 * noticed.
 */
function drawOperation(
  random: SimRandom,
  key: string,
  value: string,
  held: ReadonlyMap<string, string | null>,
): RegisterOp {
  const roll = random.int(10);
  if (roll < 2) return { kind: "get", key };
  if (roll < 4) return { kind: "put", key, value };
  if (roll < 5) return { kind: "delete", key };
  if (roll < 6) return { kind: "putIfAbsent", key, value };
  return { kind: "cas", key, expected: held.get(key) ?? null, value };
}
