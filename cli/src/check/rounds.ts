/**
 * The workload of `rheactl check`: random calls on a few keys, checked for linearizability in rounds so that memory and
 * search stay bounded.
 *
 * A round ends with no call in flight. Each key is then read and its history checked. That read starts the key's next
 * history, so a write lost between rounds is detected. A write with an unknown outcome may take effect at any later
 * time, so the next round then uses new keys.
 */
import type { RheaError } from "@rhea/common";
import { Mix, type Called, type MixCaller, type MixClient } from "@rhea/linearizability";
import { isTransient } from "../commands/context.js";
import type { Scratch } from "../commands/scratch.js";
import type { CliEnvironment } from "../environment.js";

/** With one key per in-flight call, conflicts are frequent but the search stays small. */
const CALLS_PER_CLIENT = 2;
const OPERATIONS_PER_KEY = 250;
/** Each write with an unknown outcome doubles the search's worst case, so a round ends early at this many. */
const MAX_UNKNOWN_PER_ROUND = 8;
/** Keeps a search under a second and 100 MiB. An ordinary round needs a few thousand steps. */
const MAX_STEPS_PER_KEY = 200_000;
const PAUSE_AFTER_ERROR_MS = 100;

export interface RoundsOptions {
  readonly clients: readonly MixClient[];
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

const COUNTED_AS = { read: "reads", written: "writes", failed: "failed", unknown: "unknown" } as const;

export interface CheckResult {
  /** `undecided`: no violation was found, but there may be one. */
  readonly verdict: "linearizable" | "violation" | "undecided";
  /** Why it is not `linearizable`, or empty. */
  readonly reason: string;
  /** The operations that cannot be linearized, as text. */
  readonly witness: readonly string[];
  readonly operations: Readonly<Counts>;
}

/** Runs until the time is up, a violation or an interrupt. Throws on a permanent error, such as PERMISSION_DENIED. */
export async function runRounds(options: RoundsOptions): Promise<CheckResult> {
  const rounds = new Rounds(options);
  try {
    return await rounds.run();
  } finally {
    await rounds.removeSequences();
  }
}

class Rounds {
  readonly #options: RoundsOptions;
  readonly #callers: readonly MixCaller[];
  readonly #beginMs: number;
  readonly #counts: Counts = { reads: 0, writes: 0, failed: 0, unknown: 0 };
  /** The names of all sequences used so far, for cleanup. */
  readonly #sequences: string[] = [];
  #mixes = 0;
  #failure: RheaError | undefined;
  #inconclusive: Pick<CheckResult, "reason" | "witness"> | undefined;

  constructor(options: RoundsOptions) {
    this.#options = options;
    this.#callers = options.clients.flatMap((client, at) =>
      Array.from({ length: CALLS_PER_CLIENT }, () => ({ name: `client ${at + 1}`, client })),
    );
    this.#beginMs = options.time.now();
  }

  async run(): Promise<CheckResult> {
    const operations = this.#counts;
    let mix: Mix | undefined;
    while (!this.#isOver()) {
      const unknownBefore = operations.unknown;
      if (mix === undefined) {
        mix = this.#newMix();
        // After a restore or a forced recovery, new sequences do not start at 0.
        if (!(await this.#readBack(mix))) break;
      }
      mix.beginRound();
      await this.#work(mix);
      await this.#readBack(mix);
      const violation = this.#findViolation(mix);
      if (violation !== undefined) return { verdict: "violation", ...violation, operations };
      if (operations.unknown > unknownBefore) mix = undefined;
    }
    if (this.#failure !== undefined) throw this.#failure;
    if (operations.writes === 0) this.#inconclusive ??= { reason: "no write succeeded", witness: [] };
    if (this.#inconclusive !== undefined) return { verdict: "undecided", ...this.#inconclusive, operations };
    return { verdict: "linearizable", reason: "", witness: [], operations };
  }

  /** Sequences have their own namespace, so deleting the keys leaves them. Locks expire with their leases. */
  async removeSequences(): Promise<void> {
    if (this.#counts.writes + this.#counts.unknown === 0) return;
    const { clients, scratch } = this.#options;
    const remove = (key: string) =>
      clients[0]?.resetSequence(key).catch(() => {
        scratch.progress.warn(`the sequence ${key} is still there; rheactl seq --reset removes it`, { key });
      });
    await Promise.all(this.#sequences.map(async (key) => remove(key)));
  }

  #elapsedMs(): number {
    return this.#options.time.now() - this.#beginMs;
  }

  #isOver(): boolean {
    const { seconds, scratch } = this.#options;
    return this.#elapsedMs() >= seconds * 1_000 || scratch.signal.aborted || this.#failure !== undefined;
  }

  #newMix(): Mix {
    const { scratch, random, time } = this.#options;
    const prefix = `${scratch.prefix}${this.#mixes++}/`;
    const keys = this.#callers.map((_, at) => `${prefix}${String(at).padStart(2, "0")}`);
    const now = () => this.#elapsedMs();
    const mix = new Mix({
      keys,
      random,
      clock: { monotonicMs: now, wallMs: now },
      sleep: (ms) => time.sleep(ms),
    });
    this.#sequences.push(...mix.names);
    return mix;
  }

  async #work(mix: Mix): Promise<void> {
    const { scratch, seconds } = this.#options;
    const counts = this.#counts;
    const maxUnknown = counts.unknown + MAX_UNKNOWN_PER_ROUND;
    let left = this.#callers.length * OPERATIONS_PER_KEY;
    const call = async (caller: MixCaller): Promise<void> => {
      while (left-- > 0 && counts.unknown < maxUnknown && !this.#isOver()) {
        await this.#record(await mix.call(caller));
        const done = `${counts.reads + counts.writes} operations, ${counts.failed} failed, ${counts.unknown} unknown`;
        scratch.progress.show(`${Math.floor(this.#elapsedMs() / 1_000)} of ${seconds} s: ${done}`);
      }
    };
    await Promise.all(this.#callers.map(call));
  }

  async #record({ outcome, error }: Called): Promise<void> {
    const { scratch, time } = this.#options;
    this.#counts[COUNTED_AS[outcome]]++;
    if (error === undefined) return;
    if (outcome === "unknown") scratch.writeFailed(error);
    if (isTransient(error)) await time.sleep(PAUSE_AFTER_ERROR_MS);
    else this.#failure ??= error;
  }

  /** Reads all keys, and retries because the state after an outage matters most. False if the run ended first. */
  async #readBack(mix: Mix): Promise<boolean> {
    for (let attempt = 0; ; attempt++) {
      const called = await mix.readBack(this.#callers[attempt % this.#callers.length] as MixCaller);
      await this.#record(called);
      if (called.outcome === "read") return true;
      if (!this.#isOver()) continue;
      this.#inconclusive ??= {
        reason: "a key could not be read at the end, so a lost write would not show",
        witness: [],
      };
      return false;
    }
  }

  /** Returns the first violation. */
  #findViolation(mix: Mix): Pick<CheckResult, "reason" | "witness"> | undefined {
    const { maxStepsPerKey = MAX_STEPS_PER_KEY } = this.#options;
    for (const { kind, key, witness: text } of mix.check({ maxStepsPerKey })) {
      const witness = text.split("\n");
      if (kind === "violation")
        return { reason: `no order of the operations on ${key} explains their answers`, witness };
      this.#inconclusive ??= { reason: `the search for an order of the operations on ${key} was given up`, witness };
    }
    return undefined;
  }
}
