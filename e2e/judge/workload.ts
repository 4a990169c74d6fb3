/**
 * Clients that call everything a store offers on hot and cold keys, write down what they asked and were told, and judge it at the end.
 * The keys lie in areas, so that regions can be split between and inside of them: `q/` sequences, `r/` registers, `row/` rows (several keys
 * written at once, never divided by a split of ours) and `s/` keys that are written once and must all be there at the end.
 */
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RheaError } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import {
  checkLinearizable,
  createHistory,
  registerModel,
  rowModel,
  runRegisterOp,
  sequenceModel,
  type History,
  type RegisterOp,
  type RegisterResult,
  type Row,
  type RowOp,
  type RowResult,
  type SequenceOp,
} from "@rhea/history";

const HOT = 4;
const WIDE = 40;
const ROWS = 3;
const SEQUENCES = 2;
const COLUMNS = ["a", "b", "c", "d"] as const;
/** Hot keys change after so many calls: the search for an order grows with the writes of one key that overlap. */
const CALLS_PER_EPOCH = 600;
/** A pause between two calls of a client, ms: the test looks for wrong answers, not at the machine's limits. */
const PAUSE_MS = 4;

export interface Workload {
  /** Resolves after so many further answers. Rejects when there are none for 60 s. */
  untilMore(answers: number): Promise<void>;
  /** Ends the clients and says what was wrong, a text each; empty: nothing. */
  judge(): Promise<readonly string[]>;
}

/** Returns a whole number in [0, bound). */
export type Choice = (bound: number) => number;

/** Where a region may be split: anywhere but inside a row. */
export function chooseSplitKey(choose: Choice, clients: number): string {
  const client = `c${choose(clients)}`;
  const keys = [`s/${client}/`, `r/w${10 + choose(WIDE)}`, `row/${choose(ROWS)}`, "q/1"];
  return keys[choose(keys.length)] ?? "r/";
}

/**
 * Starts `clients` sequential clients over three connections, one of them so impatient that much of what it sends is sent twice.
 *
 * @param pd addresses of PD's members
 */
export async function startWorkload(pd: readonly string[], clients: number, choose: Choice): Promise<Workload> {
  const connections = await Promise.all(
    [40, 150, 1_000].map((attemptTimeoutMs) => connect({ pd, timeoutMs: 10_000, attemptTimeoutMs })),
  );
  const records = new Records();
  let isOver = false;
  const working = Array.from({ length: clients }, async (_, index) => {
    const client = connections[index % connections.length];
    if (client === undefined) return;
    const worker = new Worker(client, `c${index}`, records, choose);
    while (!isOver) {
      await worker.callOnce();
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  });
  return {
    untilMore: (answers) => records.untilMore(answers),
    async judge() {
      isOver = true;
      await Promise.all(working);
      const [client] = connections;
      const lost = client === undefined ? [] : await records.findLost(client);
      await Promise.all(connections.map((one) => one.close()));
      return [...records.judge(), ...lost];
    },
  };
}

const SILENCE_MS = 60_000;

/** What all clients asked and were told. */
class Records {
  readonly registers = createHistory<RegisterOp, RegisterResult>(nodeClock);
  readonly sequences = createHistory<SequenceOp, number>(nodeClock);
  readonly rows = createHistory<RowOp, RowResult>(nodeClock);
  /** Keys that were written once, with their acknowledged values. */
  readonly once = new Map<string, string>();
  /** The last value that somebody saw in a register or a row: makes conditions hold now and then. */
  readonly seen = new Map<string, string | null>();
  readonly seenRows = new Map<string, Row>();
  answered = 0;
  #waiting: { readonly goal: number; readonly go: () => void } | undefined;

  /** Runs one call and writes it down. An error leaves it open unless it certainly had no effect. */
  async run<Op, Result>(
    history: History<Op, Result>,
    client: string,
    op: Op,
    call: () => Promise<Result>,
    isRead: boolean,
  ): Promise<Result | undefined> {
    const id = history.invoke(client, op);
    try {
      const result = await call();
      history.complete(id, result);
      this.count();
      return result;
    } catch (error) {
      if (!(error instanceof RheaError)) throw error;
      if (isRead || error.details.maybeApplied === false) history.fail(id);
      return undefined;
    }
  }

  count(): void {
    this.answered++;
    if (this.#waiting === undefined || this.answered < this.#waiting.goal) return;
    this.#waiting.go();
    this.#waiting = undefined;
  }

  untilMore(answers: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const silence = setTimeout(() => reject(new Error(`no ${answers} answers within ${SILENCE_MS} ms`)), SILENCE_MS);
      const go = () => {
        clearTimeout(silence);
        resolve();
      };
      this.#waiting = { goal: this.answered + answers, go };
    });
  }

  judge(): string[] {
    const verdicts = [
      checkLinearizable(this.registers, registerModel),
      checkLinearizable(this.sequences, sequenceModel),
      checkLinearizable(this.rows, rowModel),
    ];
    return verdicts.flatMap((verdict) => (verdict.ok ? [] : [`${verdict.kind}: ${verdict.witness}`]));
  }

  /** Reads every key that was written once. */
  async findLost(client: RheaClient): Promise<string[]> {
    const found = new Map((await client.scan({ start: "s/", end: "s0" })).map((e) => [String(e.key), String(e.value)]));
    const lost = [...this.once].filter(([key, value]) => found.get(key) !== value);
    return lost.map(
      ([key, value]) => `lost: ${key} was acknowledged as ${value}, there is ${found.get(key) ?? "nothing"}`,
    );
  }
}

/** One sequential client. */
class Worker {
  readonly #client: RheaClient;
  readonly #name: string;
  readonly #records: Records;
  readonly #choose: Choice;
  #serial = 0;

  constructor(client: RheaClient, name: string, records: Records, choose: Choice) {
    this.#client = client;
    this.#name = name;
    this.#records = records;
    this.#choose = choose;
  }

  async callOnce(): Promise<void> {
    const dice = this.#choose(20);
    if (dice < 12) await this.#register();
    else if (dice < 15) await this.#row();
    else if (dice < 17) await this.#sequence();
    else await this.#once();
  }

  async #register(): Promise<void> {
    const { registers, seen, answered } = this.#records;
    const isHot = this.#choose(2) === 0;
    const epoch = Math.floor(answered / CALLS_PER_EPOCH);
    const key = isHot ? `r/${this.#choose(HOT)}/${epoch}` : `r/w${10 + this.#choose(WIDE)}`;
    const value = this.#value();
    const expected = seen.get(key) ?? null;
    const ops: readonly RegisterOp[] = [
      ...[{ kind: "get", key } as const, { kind: "get", key } as const, { kind: "put", key, value } as const],
      ...[{ kind: "delete", key } as const, { kind: "putIfAbsent", key, value } as const],
      ...[{ kind: "getAndPut", key, value } as const, { kind: "cas", key, expected, value } as const],
      { kind: "cas", key, expected, value } as const,
    ];
    const op = ops[this.#choose(ops.length)] ?? { kind: "get", key };
    const result = await this.#records.run(
      registers,
      this.#name,
      op,
      () => runRegisterOp(this.#client, op),
      op.kind === "get",
    );
    if (op.kind === "get" && typeof result === "string") seen.set(key, result);
    if (op.kind === "cas" && result === true) seen.set(key, value);
  }

  async #row(): Promise<void> {
    const { rows, seenRows } = this.#records;
    const key = `row/${this.#choose(ROWS)}`;
    const values = Object.fromEntries(COLUMNS.map((column) => [column, this.#value()]));
    const expected = seenRows.get(key);
    const dice = this.#choose(4);
    const run = (op: RowOp, call: () => Promise<RowResult>) =>
      this.#records.run(rows, this.#name, op, call, op.kind === "read");
    if (dice < 2) {
      const row = await run({ kind: "read", key }, () => this.#readRow(key));
      if (typeof row === "object" && row !== null) seenRows.set(key, row);
    } else if (dice === 2 || expected === undefined || Object.keys(expected).length === 0) {
      const entries = COLUMNS.map((column) => ({ key: `${key}/${column}`, value: values[column] ?? "" }));
      await run({ kind: "write", key, values }, async () => {
        await this.#client.putAll(entries);
        return null;
      });
    } else {
      const [from, to] = [expected["a"] ?? "", values["a"] ?? ""];
      const entries = [
        { key: `${key}/a`, expect: from, update: to },
        { key: `${key}/d`, expect: expected["d"] ?? "", update: to },
      ];
      const op: RowOp = { kind: "swap", key, expected: { a: from, d: expected["d"] ?? "" }, values: { a: to, d: to } };
      await run(op, () => this.#client.compareAndPutAll(entries));
    }
  }

  async #readRow(key: string): Promise<Row> {
    const entries = await this.#client.scan({ start: `${key}/`, end: `${key}0` });
    return Object.fromEntries(entries.map((entry) => [String(entry.key).slice(key.length + 1), String(entry.value)]));
  }

  async #sequence(): Promise<void> {
    const key = `q/${this.#choose(SEQUENCES)}`;
    const step = 1 + this.#choose(3);
    const take = async () => (await this.#client.getSequence(key, step)).start;
    await this.#records.run(this.#records.sequences, this.#name, { kind: "next", key, step }, take, false);
  }

  async #once(): Promise<void> {
    const key = `s/${this.#name}/${String(this.#serial).padStart(6, "0")}`;
    const value = this.#value();
    try {
      await this.#client.put(key, value);
    } catch (error) {
      if (error instanceof RheaError) return; // not acknowledged: it may be there or not
      throw error;
    }
    this.#records.once.set(key, value);
    this.#records.count();
  }

  #value(): string {
    return `${this.#name}.${this.#serial++}`;
  }
}
