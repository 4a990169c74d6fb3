/** The clients of a store world: real ones, each with one call at a time, and the history of what they were told. */
import { RheaError } from "@rhea/common";
import { createClient, type RheaClient } from "@rhea/client";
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
} from "@rhea/history";
import { createProcessTime, type EventQueue, type ProcessTime, type SimNet, type SimRandom } from "@rhea/testkit";

const CLIENTS = 12;
const KEYS = 24;
const SEQUENCES = 3;
const TIMEOUT_MS = 4_000;

/** What the clients of a world share. */
export interface ClientsOptions {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly net: Pick<SimNet, "processNet">;
  /** Ms that a client rests after a call that failed, beside its pause: waiting calls are dear. Default 0. */
  readonly backoffMs?: number;
  /** Of a call; default 4,000. */
  readonly timeoutMs?: number;
  /** How many clients; default 12. */
  readonly count?: number;
  /** Addresses of PD's members. */
  readonly pd: readonly string[];
  /** Of their names and values; default none. */
  readonly prefix?: string;
  /** Ms between two calls of a client, on average. */
  readonly pauseMs: number;
  /** Once there are so many operations, clients are calmer. */
  readonly wanted: number;
  onViolation(error: Error): void;
}

export interface Clients {
  readonly history: History<RegisterOp, RegisterResult>;
  readonly completed: number;
  /** How many have not finished since `stop`. */
  readonly running: number;
  /** Everybody calls at once, several times, for keys in [start, end); an empty end is that of the keyspace. */
  readonly rush: (start: string, end: string) => void;
  start(): void;
  stop(): void;
  /** Reads every key once more, until that has succeeded: what was acknowledged must be there. Returns what is missing. */
  readAll(): Promise<string>;
  /** Says what is wrong with what they were told, if anything. */
  judge(): string | undefined;
  close(): Promise<void>;
}

/** The name of a key of the workload, drawn. */
export function drawKey(random: SimRandom): string {
  return keyOf(random.int(KEYS));
}

function keyOf(n: number): string {
  return `k${String(n).padStart(2, "0")}`;
}

/** Makes them; they wait for `start`. */
export function createClients(options: ClientsOptions): Clients {
  const { queue, random, net, pd, pauseMs, wanted, prefix = "" } = options;
  const { clock } = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
  const history = createHistory<RegisterOp, RegisterResult>(clock);
  const sequences = createHistory<SequenceOp, SequenceResult>(clock);
  const attemptTimeoutMs = random.pick([70, 300, 800]);
  const held = new Map<string, string | null>();
  let completed = 0;
  let isStopping = false;
  let running = 0;
  let rushUntilMs = 0;
  let rushKeys: readonly string[] = [];

  const takeNumber = async (client: RheaClient, name: string): Promise<boolean> => {
    const key = `q${random.int(SEQUENCES)}`;
    const id = sequences.invoke(name, { kind: "next", key, step: 1 });
    try {
      sequences.complete(id, (await client.getSequence(key)).start);
      completed++;
      return true;
    } catch (thrown) {
      if (!(thrown instanceof RheaError)) throw thrown;
      if (thrown.details.maybeApplied === false) sequences.fail(id);
      return false;
    }
  };
  const runOne = async (client: RheaClient, name: string, serial: number): Promise<boolean> => {
    if (random.chance(0.1)) return takeNumber(client, name);
    const key = queue.nowMs < rushUntilMs ? random.pick(rushKeys) : drawKey(random);
    const op = drawOperation(random, key, `${name}-${serial}`, held);
    const id = history.invoke(name, op);
    try {
      const result = await runRegisterOp(client, op);
      completed++;
      history.complete(id, result);
      if (op.kind === "get") held.set(op.key, typeof result === "string" ? result : null);
      else if (op.kind === "delete") held.set(op.key, null);
      else if (op.kind === "put" || result === true) held.set(op.key, op.value);
      return true;
    } catch (thrown) {
      // Outcome unknown unless the client is certain; reads have no effect either way.
      if (!(thrown instanceof RheaError)) throw thrown;
      if (op.kind === "get" || thrown.details.maybeApplied === false) history.fail(id);
      return false;
    }
  };

  /** One client: calls, rests, calls; a rush ends its rest. */
  const startOne = (
    name: string,
    time: ProcessTime,
  ): { readonly client: RheaClient; readonly start: () => void; readonly wake: () => void } => {
    const client = createClient(
      { pd, timeoutMs: options.timeoutMs ?? TIMEOUT_MS, attemptTimeoutMs },
      { net: net.processNet(name, time).net, clock: time.clock, scheduler: time.scheduler, rng: random },
    );
    let serial = 0;
    let rest: { cancel(): void } | undefined;
    const restFor = (ms: number): void => {
      rest = time.scheduler.setTimer(ms, next);
    };
    const next = (): void => {
      rest = undefined;
      if (isStopping) {
        running--;
        return;
      }
      runOne(client, name, serial++).then(
        (isDone) => {
          // Once there are enough operations, time is for the faults.
          const calm = history.operations().length < wanted ? 2 : 6;
          restFor(
            random.fraction() * (queue.nowMs < rushUntilMs ? 4 : calm * pauseMs) +
              (isDone ? 0 : (options.backoffMs ?? 0)),
          );
        },
        (error: unknown) => {
          options.onViolation(error instanceof Error ? error : new Error(String(error)));
        },
      );
    };
    return {
      client,
      start: () => {
        running++;
        restFor(random.int(pauseMs));
      },
      wake: () => {
        if (rest === undefined) return;
        rest.cancel();
        restFor(random.fraction() * 10);
      },
    };
  };

  const all = Array.from({ length: options.count ?? CLIENTS }, (_, i) =>
    startOne(
      `${prefix}c${i}`,
      createProcessTime(queue, random, { rate: 1, wallOffsetMs: random.between(-1000, 1000) }),
    ),
  );
  return {
    history,
    get completed() {
      return completed;
    },
    get running() {
      return running;
    },
    rush: (start, end) => {
      rushKeys = Array.from({ length: KEYS }, (_, i) => keyOf(i)).filter(
        (key) => key >= start && (end === "" || key < end),
      );
      rushUntilMs = rushKeys.length === 0 ? 0 : queue.nowMs + 40;
      for (const { wake } of all) wake();
    },
    start: () => {
      for (const { start } of all) start();
    },
    stop: () => {
      isStopping = true;
    },
    readAll: async () => {
      const [reader] = all;
      for (let i = 0; i < KEYS; i++) {
        const [key, sequence] = [keyOf(i), `q${i % SEQUENCES}`];
        const read = history.invoke("reader", { kind: "get", key });
        history.complete(read, (await reader?.client.get(key))?.toString() ?? null);
        const latest = sequences.invoke("reader", { kind: "latest", key: sequence });
        sequences.complete(latest, (await reader?.client.getLatestSequence(sequence)) ?? 0);
      }
      return "";
    },
    judge: () => {
      const verdict = checkLinearizable(history, registerModel);
      if (!verdict.ok) return `not linearizable: key ${verdict.key}\n${verdict.witness}`;
      const numbers = checkLinearizable(sequences, sequenceModel);
      return numbers.ok ? undefined : `numbers given twice or lost: sequence ${numbers.key}\n${numbers.witness}`;
    },
    close: async () => {
      for (const { client } of all) await client.close();
    },
  };
}

/** `held`: what the key held as far as anybody knows, so that most comparisons fit, and one that runs twice is noticed. */
function drawOperation(
  random: SimRandom,
  key: string,
  value: string,
  held: ReadonlyMap<string, string | null>,
): RegisterOp {
  const dice = random.int(10);
  if (dice < 2) return { kind: "get", key };
  if (dice < 4) return { kind: "put", key, value };
  if (dice < 5) return { kind: "delete", key };
  if (dice < 6) return { kind: "putIfAbsent", key, value };
  return { kind: "cas", key, expected: held.get(key) ?? null, value };
}
