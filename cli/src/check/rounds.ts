/**
 * Random work on a few keys, judged in rounds so that memory and search stay bounded however long it runs.
 *
 * A round ends when none of its calls is under way. Each key is then read once more and its history is judged. The next history of the key
 * begins with what that read found, so a write that is lost between two rounds is noticed. A write without an answer may take effect at any
 * later time, in a history that would not know of it: its key is not used again.
 */
import { RheaError } from "@rhea/common";
import {
  checkLinearizable,
  createHistory,
  registerModel,
  runRegisterOp,
  type History,
  type RegisterCalls,
  type RegisterOp,
  type RegisterResult,
} from "@rhea/history";
import { mayPass } from "../commands/context.js";
import type { Scratch } from "../commands/scratch.js";
import type { CliEnvironment } from "../environment.js";

/** With as many keys as calls under way, calls often meet on a key, but seldom so many that the search explodes. */
const CALLS_PER_CLIENT = 2;
const OPERATIONS_PER_KEY = 250;
/** Each doubles the worst case of the search, so a round ends early at this many. */
const MAX_UNKNOWN_PER_ROUND = 8;
/** Under a second and 100 MiB. An ordinary round needs a few thousand. */
const MAX_STEPS_PER_KEY = 200_000;
const PAUSE_AFTER_ERROR_MS = 100;

export interface RoundsOptions {
  readonly clients: readonly RegisterCalls[];
  readonly seconds: number;
  readonly scratch: Omit<Scratch, "end">;
  readonly time: Pick<CliEnvironment, "now" | "sleep">;
  /** Gives numbers in [0, 1). */
  readonly random: () => number;
  readonly maxStepsPerKey?: number;
}

/** Operations by what became of them. `failed` certainly had no effect; `unknown` are writes that may have had one. */
interface Counts {
  reads: number;
  writes: number;
  failed: number;
  unknown: number;
}

export interface Judgement {
  /** `undecided`: no violation was found, but there may be one. */
  readonly verdict: "linearizable" | "violation" | "undecided";
  /** Why it is not `linearizable`, or empty. */
  readonly reason: string;
  /** Lines for a person: the operations that no order explains. */
  readonly witness: readonly string[];
  readonly operations: Readonly<Counts>;
}

/** A key and its history in this round. */
interface Register {
  readonly key: string;
  readonly history: History<RegisterOp, RegisterResult>;
  /** What it probably holds, so that a fair share of comparisons succeed. */
  guess: string | null;
  hasUnknownWrite: boolean;
}

/** Works until the time is over, a violation is found, or it is interrupted. Throws an error that will not pass, such as PERMISSION_DENIED. */
export function runRounds(options: RoundsOptions): Promise<Judgement> {
  return new Rounds(options).run();
}

class Rounds {
  readonly #options: RoundsOptions;
  readonly #beginMs: number;
  readonly #counts: Counts = { reads: 0, writes: 0, failed: 0, unknown: 0 };
  /** Makes keys and values that were never used before. */
  #serial = 0;
  #failure: RheaError | undefined;
  #doubt: Pick<Judgement, "reason" | "witness"> | undefined;

  constructor(options: RoundsOptions) {
    this.#options = options;
    this.#beginMs = options.time.now();
  }

  async run(): Promise<Judgement> {
    const operations = this.#counts;
    let registers = Array.from({ length: this.#options.clients.length * CALLS_PER_CLIENT }, () => this.#register());
    while (!this.#isOver()) {
      await this.#work(registers);
      const found = await Promise.all(registers.map((register, at) => this.#readBack(register, at)));
      const violation = this.#judge(registers);
      if (violation !== undefined) return { verdict: "violation", ...violation, operations };
      registers = registers.map(({ key, hasUnknownWrite }, at) =>
        hasUnknownWrite || found[at] === undefined ? this.#register() : this.#register(key, found[at]),
      );
    }
    if (this.#failure !== undefined) throw this.#failure;
    if (operations.writes === 0) this.#doubt ??= { reason: "no write succeeded", witness: [] };
    if (this.#doubt !== undefined) return { verdict: "undecided", ...this.#doubt, operations };
    return { verdict: "linearizable", reason: "", witness: [], operations };
  }

  #elapsedMs(): number {
    return this.#options.time.now() - this.#beginMs;
  }

  #isOver(): boolean {
    const { seconds, scratch } = this.#options;
    return this.#elapsedMs() >= seconds * 1_000 || scratch.signal.aborted || this.#failure !== undefined;
  }

  #register(key = `${this.#options.scratch.prefix}${this.#serial++}`, held: string | null = null): Register {
    const now = () => this.#elapsedMs();
    const history = createHistory<RegisterOp, RegisterResult>({ monotonicMs: now, wallMs: now });
    if (held !== null) history.complete(history.invoke("the round before", { kind: "put", key, value: held }), null);
    return { key, history, guess: held, hasUnknownWrite: false };
  }

  async #work(registers: readonly Register[]): Promise<void> {
    const { random, scratch, seconds } = this.#options;
    const counts = this.#counts;
    const maxUnknown = counts.unknown + MAX_UNKNOWN_PER_ROUND;
    let left = registers.length * OPERATIONS_PER_KEY;
    const call = async (caller: number): Promise<void> => {
      while (left-- > 0 && counts.unknown < maxUnknown && !this.#isOver()) {
        const register = registers[Math.floor(random() * registers.length)] as Register;
        await this.#perform(caller, register, this.#choose(register));
        const done = `${counts.reads + counts.writes} operations, ${counts.failed} failed, ${counts.unknown} unknown`;
        scratch.progress.show(`${Math.floor(this.#elapsedMs() / 1_000)} of ${seconds} s: ${done}`);
      }
    };
    await Promise.all(registers.map((_, caller) => call(caller)));
  }

  #choose({ key, guess }: Register): RegisterOp {
    const value = `v${this.#serial++}`;
    const percent = this.#options.random() * 100;
    if (percent < 40) return { kind: "get", key };
    if (percent < 60) return { kind: "put", key, value };
    if (percent < 78) return { kind: "cas", key, expected: guess, value };
    if (percent < 88) return { kind: "getAndPut", key, value };
    return percent < 94 ? { kind: "putIfAbsent", key, value } : { kind: "delete", key };
  }

  /** Returns the answer, undefined if there was none. */
  async #perform(caller: number, register: Register, op: RegisterOp): Promise<RegisterResult | undefined> {
    const { clients, scratch, time } = this.#options;
    const index = caller % clients.length;
    const id = register.history.invoke(`client ${index + 1}`, op);
    try {
      const result = await runRegisterOp(clients[index] as RegisterCalls, op);
      register.history.complete(id, result);
      const isRead = registerModel.isReadOnly(op, { result });
      this.#counts[isRead ? "reads" : "writes"]++;
      if (!isRead) register.guess = "value" in op ? op.value : null;
      return result;
    } catch (thrown) {
      const error = RheaError.from(thrown);
      if (op.kind === "get" || error.details.maybeApplied === false) {
        register.history.fail(id);
        this.#counts.failed++;
      } else {
        register.hasUnknownWrite = true;
        this.#counts.unknown++;
        scratch.writeFailed(error);
      }
      if (mayPass(error)) await time.sleep(PAUSE_AFTER_ERROR_MS);
      else this.#failure ??= error;
      return undefined;
    }
  }

  /** Asks until the cluster answers: what it holds after an outage is what matters most. Undefined if the run is over first. */
  async #readBack(register: Register, firstCaller: number): Promise<string | null | undefined> {
    const { key } = register;
    for (let caller = firstCaller; ; caller++) {
      const held = await this.#perform(caller, register, { kind: "get", key });
      if (held !== undefined) return held as string | null;
      if (!this.#isOver()) continue;
      this.#doubt ??= { reason: `${key} could not be read at the end, so a lost write would not show`, witness: [] };
      return undefined;
    }
  }

  /** Returns the first violation. A key that cannot be decided hides none of another. */
  #judge(registers: readonly Register[]): Pick<Judgement, "reason" | "witness"> | undefined {
    const { maxStepsPerKey = MAX_STEPS_PER_KEY } = this.#options;
    for (const { key, history } of registers) {
      const verdict = checkLinearizable(history, registerModel, { maxStepsPerKey });
      if (verdict.ok) continue;
      const witness = verdict.witness.split("\n");
      if (verdict.kind === "violation")
        return { reason: `no order of the operations on ${key} explains their answers`, witness };
      this.#doubt ??= { reason: `the search for an order of the operations on ${key} was given up`, witness };
    }
    return undefined;
  }
}
