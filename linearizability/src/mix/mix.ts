/** The mixed random workload of `rheactl check` and the simulator, which records and checks its own history. */
import { RheaError, type Clock } from "@rhea/common";
import { checkLinearizable, type CheckLimits, type Verdict } from "../linearizable.js";
import type { Model } from "../model.js";
import { lockModel, type Grant, type LockOp, type LockResult } from "../models/lock.js";
import { registerModel, type RegisterOp, type RegisterResult } from "../models/register.js";
import { sequenceModel, type SequenceOp } from "../models/sequence.js";
import { createHistory, type History } from "../record.js";
import type { MixClient } from "./client.js";
import { SEQUENCE_COMMANDS, VALUE_COMMANDS, callOf, type Call, type RandomArgs } from "./commands.js";
import { LOCK_COMMANDS, type LockContext } from "./lock-commands.js";

type Command = keyof typeof VALUE_COMMANDS | keyof typeof SEQUENCE_COMMANDS | keyof typeof LOCK_COMMANDS;

/** How often each is drawn. */
const WEIGHTS: Readonly<Record<Command, number>> = {
  get: 10,
  containsKey: 1,
  ttl: 3,
  multiGet: 2,
  scan: 2,
  reverseScan: 1,
  iterator: 1,
  put: 4,
  putKeepingTtl: 3,
  putIfAbsent: 2,
  getAndPut: 2,
  merge: 3,
  execute: 2,
  invoke: 1,
  compareAndPut: 4,
  delete: 1,
  putAll: 1,
  compareAndPutAll: 3,
  deleteAll: 1,
  deleteRange: 1,
  getSequence: 3,
  getLatestSequence: 1,
  resetSequence: 1,
  lock: 4,
  readOwner: 2,
};

/** The client's calls that a mix makes. `lock` stands for renewing and releasing too. */
export const MIX_COMMANDS = Object.keys(WEIGHTS) as readonly Command[];
const WEIGHTED = MIX_COMMANDS.flatMap((command) => Array.from({ length: WEIGHTS[command] }, () => command));
const WEIGHTED_WITHOUT_CODE = WEIGHTED.filter((command) => command !== "execute" && command !== "invoke");

/** A value with this TTL never expires during a run. One with a shorter TTL may expire at any time. */
const LONG_TTL_MS = 30 * 86_400_000;
const TTLS_MS = [1, 10, 100, LONG_TTL_MS, Infinity];
const MAX_LIST_KEYS = 3;
/** The client id of the operations that set up a round's initial state. */
const BEFORE = "the round before";

interface MixOptions {
  /**
   * The workload's keys in ascending order. Nothing else may use their range. The first and last also name the
   * sequences and locks. The check assumes absent keys and sequences at 0, unless `readBack` and `beginRound` are
   * called first.
   */
  readonly keys: readonly string[];
  /**
   * Whether the stores have loaded `MIX_PROCEDURE`. Default: no, and `execute` is left out. So is `invoke`, which would
   * reach the applications of a real cluster.
   */
  readonly hasProcedure?: boolean;
  /** For the timestamps in counterexamples. */
  readonly clock: Clock;
  /** Gives numbers in [0, 1). */
  readonly random: () => number;
  readonly sleep: (ms: number) => Promise<void>;
}

/** A client, and its name in counterexamples. */
export interface MixCaller {
  readonly name: string;
  readonly client: MixClient;
}

/** The outcome of a call. `failed` changed no value and no sequence; `unknown` may have, or may yet. */
export interface Called {
  readonly command: Command;
  readonly outcome: "read" | "written" | "failed" | "unknown";
  /** Absent for an unlock after the lease, which is expected to be rejected. */
  readonly error?: RheaError;
}

/** A history with its model. */
interface Recorder<Op, Result> {
  readonly history: History<Op, Result>;
  readonly model: Pick<Model<Op, Result, never>, "isReadOnly">;
  /** Called with each result. */
  learn(op: Op, result: Result): void;
}

const READS: ReadonlySet<string> = new Set(["get", "contains", "ttl", "latest"]);
const isIn = <T extends object>(table: T, name: PropertyKey): name is keyof T => name in table;

/**
 * A mixed random workload: runs every kind of client call on a few keys, and records the history for a linearizability
 * check. Calls may overlap.
 */
export class Mix {
  /** The names of its sequences and locks. Deleting the keys removes neither. */
  readonly names: readonly string[];
  readonly #options: MixOptions;
  #values: Recorder<RegisterOp, RegisterResult>;
  #sequences: Recorder<SequenceOp, number>;
  #locks: History<LockOp, LockResult>;
  /** The last observed values. Exact after {@link Mix.readBack}, unless a call has an unknown outcome. */
  readonly #lastSeen = new Map<string, string | null>();
  /** Whether each key had a TTL when that was last read. */
  readonly #expiring = new Map<string, boolean>();
  /** The last result of each sequence. After {@link Mix.readBack}, this is its next free number. */
  readonly #next = new Map<string, number>();
  /** Each lock's grant with the highest token, so that tokens must also rise from one round to the next. */
  readonly #grants = new Map<string, Grant>();
  /** The commands to draw from, each as often as its weight. */
  readonly #commands: readonly Command[];
  #serial = 0;

  constructor(options: MixOptions) {
    const { keys, clock } = options;
    this.names = [...new Set([...keys.slice(0, 1), ...keys.slice(-1)])];
    this.#options = options;
    this.#commands = options.hasProcedure === true ? WEIGHTED : WEIGHTED_WITHOUT_CODE;
    this.#values = { history: createHistory(clock), model: registerModel, learn: (op, to) => this.#learn(op, to) };
    this.#sequences = {
      history: createHistory(clock),
      model: sequenceModel,
      learn: (op, to) => this.#next.set(op.key, to),
    };
    this.#locks = createHistory(clock);
  }

  /** Draws one call and runs it. Throws only what is no RheaError. */
  async call(caller: MixCaller): Promise<Called> {
    const command = this.#pick(this.#commands);
    const args = this.#randomArgs();
    const ofName = { ...args, key: this.#pick(this.names) };
    if (isIn(LOCK_COMMANDS, command)) return this.#useLock(command, caller, ofName);
    if (isIn(SEQUENCE_COMMANDS, command))
      return this.#run<SequenceOp, number>(command, caller, this.#sequences, SEQUENCE_COMMANDS[command](ofName));
    const call: Call<RegisterOp, RegisterResult> = VALUE_COMMANDS[command](args);
    for (const op of call.ops) this.#letExpire(op);
    return this.#run(command, caller, this.#values, call);
  }

  /** Reads every key and sequence once more, so that a lost write shows. Ends at the first call that fails. */
  async readBack(caller: MixCaller): Promise<Called> {
    // Read TTLs first, because a key without a TTL cannot expire before its value is read.
    const reads = [
      ...(["ttl", "get"] as const).flatMap((kind) =>
        this.#options.keys.map((key) => () => this.#run(kind, caller, this.#values, callOf({ kind, key }))),
      ),
      ...this.names.map((key) => () => {
        const call = SEQUENCE_COMMANDS.getLatestSequence({ ...this.#randomArgs(), key });
        return this.#run<SequenceOp, number>("getLatestSequence", caller, this.#sequences, call);
      }),
    ];
    for (const read of reads) {
      const called = await read();
      if (called.outcome !== "read") return called;
    }
    return { command: "get", outcome: "read" };
  }

  /** Checks the history, and returns a violation or undecided result per affected key. Empty if it is linearizable. */
  check(limits?: CheckLimits): Extract<Verdict, { ok: false }>[] {
    const check = <Op extends { readonly key: string }, Result, State>(
      history: History<Op, Result>,
      model: Model<Op, Result, State>,
    ) =>
      this.#options.keys.flatMap((key) => {
        const verdict = checkLinearizable(
          history.operations().filter(({ op }) => op.key === key),
          model,
          limits,
        );
        return verdict.ok ? [] : [verdict];
      });
    return [
      ...check(this.#values.history, registerModel),
      ...check(this.#sequences.history, sequenceModel),
      ...check(this.#locks, lockModel),
    ];
  }

  /**
   * Forgets its history, and begins the next with what {@link Mix.readBack} has just found. No call may be in progress
   * or have an unknown outcome.
   */
  beginRound(): void {
    const { clock } = this.#options;
    const record = <Op, Result>(history: History<Op, Result>, op: Op, result: Result): void =>
      history.complete(history.invoke(BEFORE, op), result);
    this.#values = { ...this.#values, history: createHistory(clock) };
    this.#sequences = { ...this.#sequences, history: createHistory(clock) };
    this.#locks = createHistory(clock);
    for (const [key, value] of this.#lastSeen) {
      if (value === null) continue;
      const op = { kind: "put", key, value, ttlMs: this.#expiring.get(key) === true ? 1 : undefined } as const;
      record(this.#values.history, op, null);
      this.#letExpire(op);
    }
    for (const [key, step] of this.#next) if (step > 0) record(this.#sequences.history, { kind: "next", key, step }, 0);
    for (const [key, { holder, token }] of this.#grants) record(this.#locks, { kind: "lock", key, holder }, token);
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#options.random() * items.length)] as T;
  }

  #randomArgs(): RandomArgs {
    const { keys, random } = this.#options;
    const key = this.#pick(keys);
    const from = keys.indexOf(key);
    return {
      key,
      keys: keys.slice(from, from + 1 + Math.floor(random() * MAX_LIST_KEYS)),
      reading: { readFrom: this.#pick(["leader", "nearest", "any"] as const) },
      ttlMs: random() < 0.25 ? this.#pick(TTLS_MS) : undefined,
      fresh: () => `v${this.#serial++}`,
      guess: (one) => this.#lastSeen.get(one) ?? null,
      chance: (ratio) => random() < ratio,
    };
  }

  /**
   * Records the expiry of a short TTL as an operation that never completes. The checker may then place it at any later
   * point, or nowhere, so the model needs no clock.
   */
  #letExpire(op: RegisterOp): void {
    if (!("ttlMs" in op) || op.value === null || (op.ttlMs ?? Infinity) >= LONG_TTL_MS) return;
    this.#values.history.invoke("its TTL", { kind: "expire", key: op.key, value: op.value });
  }

  #learn(op: RegisterOp, result: RegisterResult): void {
    if (op.kind === "ttl") this.#expiring.set(op.key, result === true);
    else if (op.kind === "get") this.#lastSeen.set(op.key, result as string | null);
    else if (!registerModel.isReadOnly(op, { result })) this.#lastSeen.set(op.key, "value" in op ? op.value : null);
  }

  async #run<Op extends { readonly kind: string }, Result>(
    command: Command,
    { name, client }: MixCaller,
    recorder: Recorder<Op, Result>,
    call: Call<Op, Result>,
  ): Promise<Called> {
    const { history, model } = recorder;
    const begun = call.ops.map((op) => ({ op, id: history.invoke(name, op) }));
    let results: readonly Result[];
    try {
      results = await call.run(client);
    } catch (error) {
      if (!(error instanceof RheaError)) throw error;
      const isHarmless = error.details.maybeApplied === false || call.ops.every(({ kind }) => READS.has(kind));
      if (isHarmless) for (const { id } of begun) history.fail(id);
      return { command, outcome: isHarmless ? "failed" : "unknown", error };
    }
    let hasWritten = false;
    for (const [at, { op, id }] of begun.entries()) {
      const result = results[at];
      if (result === undefined) history.fail(id);
      else {
        history.complete(id, result);
        recorder.learn(op, result);
        hasWritten ||= !model.isReadOnly(op, { result });
      }
    }
    return { command, outcome: hasWritten ? "written" : "read" };
  }

  async #useLock(command: keyof typeof LOCK_COMMANDS, { name, client }: MixCaller, args: RandomArgs): Promise<Called> {
    const begin: LockContext["begin"] = (op) => {
      const id = this.#locks.invoke(name, op);
      return (result) => {
        this.#locks.complete(id, result);
        if (op.kind === "lock" && typeof result === "number" && result > (this.#grants.get(op.key)?.token ?? 0))
          this.#grants.set(op.key, { holder: op.holder, token: result });
      };
    };
    try {
      const hasWritten = await LOCK_COMMANDS[command](args, { client, sleep: this.#options.sleep, begin });
      return { command, outcome: hasWritten ? "written" : "read" };
    } catch (error) {
      if (!(error instanceof RheaError)) throw error;
      return { command, outcome: "failed", ...(error.code !== "INVALID_LOCK_ACQUIRER" && { error }) };
    }
  }
}
