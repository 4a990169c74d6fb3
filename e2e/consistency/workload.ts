/**
 * Clients that call everything a store offers on hot and cold keys, write down what they asked and were told, and judge
 * it at the end. The keys lie in areas, so that regions can be split between and inside of them: `r/` mixes of every
 * command, `row/` rows (several keys written at once, never divided by a split of ours) and `s/` keys that are written
 * once and must all be there at the end. All values are padded. Those in `p/`, further mixes, are so large and so
 * seldom written that they lie in LevelDB's tables, on several levels.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { RheaClient, Snapshot } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RheaError } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { Mix, checkLinearizable, createHistory, rowModel } from "@rhea/linearizability";
import type { MixCaller, MixClient, Row, RowOp, RowResult } from "@rhea/linearizability";
import { withPadding } from "./padding.js";

const HOT = 6;
const WIDE = 40;
const ROWS = 3;
const COLUMNS = ["a", "b", "c", "d"] as const;
/** Hot keys change after so many calls: the search for an order grows with the writes of one key that overlap. */
const CALLS_PER_EPOCH = 600;
/** A pause between two calls of a client, ms: the test looks for wrong answers, not at the machine's limits. */
const PAUSE_MS = 4;
const PADDING_BYTES = 512;
/** Over half of these keys have a value at any time, which fills several of LevelDB's 2 MiB tables. */
const LARGE = { mixes: 8, keys: 40, paddingBytes: 32 << 10, callsPerReadBack: 50, laterClients: 2 } as const;
/** A snapshot of the large keys stays open for so many of their read-backs, which span several compactions. */
const READ_BACKS_PER_SNAPSHOT = 60;
const SNAPSHOT_READ_PAUSE_MS = 200;

export interface Workload {
  /**
   * Starts `count` sequential clients of the small keys, over three connections, one of them so impatient that much of
   * what it sends is sent twice. Most clients of the large keys end, to leave them the CPU.
   */
  addClients(count: number): void;
  /** Resolves after so many further answers on small keys. Rejects when there are none for 60 s. */
  untilMore(answers: number): Promise<void>;
  /** Ends the clients and says what was wrong, a text each; empty: nothing. */
  judge(): Promise<readonly string[]>;
  /** Ends the clients and their connections. */
  close(): Promise<void>;
}

/** Returns a whole number in [0, bound). */
export type Choice = (bound: number) => number;

/** Where a region may be split: anywhere but inside a row. */
export function chooseSplitKey(choose: Choice, clients: number): string {
  const client = `c${choose(clients)}`;
  const keys = [`s/${client}/`, `r/w${10 + choose(WIDE)}`, `row/${choose(ROWS)}`, "r/w", `p/${choose(LARGE.mixes)}/`];
  return keys[choose(keys.length)] ?? "r/";
}

/**
 * Starts the clients of the large keys, and one that holds snapshots of them.
 *
 * @param pd addresses of PD's members
 */
export async function startWorkload(pd: readonly string[], choose: Choice): Promise<Workload> {
  const open = (attemptTimeoutMs: number) => connect({ pd, timeoutMs: 10_000, attemptTimeoutMs });
  const connections = await Promise.all([open(40), open(150), open(1_000)]);
  const [, , patient] = connections;
  const large = withPadding(patient, LARGE.paddingBytes);
  const records = new Records(choose);
  const working: Promise<void>[] = [];
  let isOver = false;
  let largeClients: number = LARGE.mixes;
  const repeat = async (step: () => Promise<void>, isWanted = () => true): Promise<void> => {
    while (!isOver && isWanted()) {
      await step();
      await sleep(PAUSE_MS);
    }
  };
  working.push(repeat(() => holdSnapshot(patient, records, choose, () => isOver)));
  for (let index = 0; index < largeClients; index++) {
    const step = () => callLarge({ name: `large${index}`, client: large }, records, choose);
    working.push(repeat(step, () => index < largeClients));
  }
  return {
    addClients(count) {
      largeClients = LARGE.laterClients;
      for (let index = 0; index < count; index++) {
        const client = withPadding(connections[index % connections.length] ?? patient, PADDING_BYTES);
        const worker = new Worker(client, `c${index}`, records, choose);
        working.push(repeat(() => worker.callOnce()));
      }
    },
    untilMore: (answers) => records.untilMore(answers),
    async judge() {
      isOver = true;
      await Promise.all(working);
      const lost = await records.findLost(withPadding(patient, PADDING_BYTES), large);
      return [...records.judge(), ...lost];
    },
    async close() {
      isOver = true;
      await Promise.allSettled(working);
      await Promise.all(connections.map((one) => one.close()));
    },
  };
}

/**
 * Makes some calls on any large keys, then reads all keys of the next mix. A misplaced version affects few keys, and
 * the next compaction may hide it, so random reads would miss it. Stops at the first error.
 */
async function callLarge(caller: MixCaller, records: Records, choose: Choice): Promise<void> {
  for (let i = 0; i < LARGE.callsPerReadBack; i++) {
    const called = await records.largeMixes[choose(LARGE.mixes)]?.call(caller);
    if (called?.error !== undefined) return;
  }
  await records.largeMixes[records.readBacks++ % LARGE.mixes]?.readBack(caller);
}

/** Keeps a snapshot open while its keys are overwritten, and checks that its reads repeat. */
async function holdSnapshot(client: RheaClient, records: Records, choose: Choice, isOver: () => boolean) {
  const end = records.readBacks + READ_BACKS_PER_SNAPSHOT;
  const seen = new Map<string, string | undefined>();
  let snapshot: Snapshot | undefined;
  try {
    snapshot = await client.snapshot({ prefix: "p/" });
    while (records.readBacks < end && !isOver()) {
      const key = `p/${choose(LARGE.mixes)}/10`;
      const value = (await snapshot.get(key))?.toString();
      if (seen.has(key) && seen.get(key) !== value)
        records.anomalies.push(
          `a snapshot's ${key} changed from ${seen.get(key)?.slice(0, 20)} to ${value?.slice(0, 20)}`,
        );
      seen.set(key, value);
      await sleep(SNAPSHOT_READ_PAUSE_MS);
    }
  } catch (error) {
    if (!(error instanceof RheaError)) throw error; // a snapshot is lost with its store
  } finally {
    await snapshot?.close();
  }
}

const SILENCE_MS = 60_000;

/** What all clients asked and were told. */
class Records {
  readonly rows = createHistory<RowOp, RowResult>(nodeClock);
  /** Keys that were written once, with their acknowledged values. */
  readonly once = new Map<string, string>();
  /** The last row that somebody saw: makes conditions hold now and then. */
  readonly seenRows = new Map<string, Row>();
  readonly largeMixes: readonly Mix[];
  /** Wrong answers that need no search. */
  readonly anomalies: string[] = [];
  readBacks = 0;
  answered = 0;
  #waiting: { readonly goal: number; readonly go: () => void } | undefined;
  /** By what their keys begin with. */
  readonly #mixes = new Map<string, Mix>();
  readonly #choose: Choice;

  constructor(choose: Choice) {
    this.#choose = choose;
    this.largeMixes = Array.from({ length: LARGE.mixes }, (_, at) => this.mixOf(`p/${at}/`, LARGE.keys));
  }

  /** The mix on so many keys below `prefix`. */
  mixOf(prefix: string, count: number): Mix {
    const random = () => this.#choose(2 ** 30) / 2 ** 30;
    const keys = Array.from({ length: count }, (_, at) => `${prefix}${10 + at}`);
    return this.#mixes.getOrInsertComputed(prefix, () => new Mix({ keys, clock: nodeClock, random, sleep }));
  }

  /** Runs one call on a row and writes it down. An error leaves it open unless it certainly had no effect. */
  async run(client: string, op: RowOp, call: () => Promise<RowResult>): Promise<RowResult | undefined> {
    const history = this.rows;
    const id = history.invoke(client, op);
    try {
      const result = await call();
      history.complete(id, result);
      this.count();
      return result;
    } catch (error) {
      if (!(error instanceof RheaError)) throw error;
      if (op.kind === "read" || error.details.maybeApplied === false) history.fail(id);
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
      ...[...this.#mixes.values()].flatMap((mix) => mix.check()),
      checkLinearizable(this.rows, rowModel),
    ];
    const violations = verdicts.flatMap((verdict) => (verdict.ok ? [] : [`${verdict.kind}: ${verdict.witness}`]));
    return [...violations, ...this.anomalies];
  }

  /** Reads the keys of the mixes once more, and says which of those that were written once are gone. */
  async findLost(client: MixClient, large: MixClient): Promise<string[]> {
    for (const mix of this.#mixes.values()) {
      const { error } = await mix.readBack({ name: "reader", client: this.largeMixes.includes(mix) ? large : client });
      if (error !== undefined) throw error;
    }
    const found = new Map(
      (await client.scan({ start: "s/", end: "s0", readFrom: "leader" })).map((e) => [String(e.key), String(e.value)]),
    );
    const lost = [...this.once].filter(([key, value]) => found.get(key) !== value);
    return lost.map(
      ([key, value]) => `lost: ${key} was acknowledged as ${value}, there is ${found.get(key) ?? "nothing"}`,
    );
  }
}

/** One sequential client. */
class Worker {
  readonly #client: MixClient;
  readonly #name: string;
  readonly #records: Records;
  readonly #choose: Choice;
  #serial = 0;

  constructor(client: MixClient, name: string, records: Records, choose: Choice) {
    this.#client = client;
    this.#name = name;
    this.#records = records;
    this.#choose = choose;
  }

  async callOnce(): Promise<void> {
    const dice = this.#choose(20);
    if (dice < 14) await this.#mix();
    else if (dice < 17) await this.#row();
    else await this.#once();
  }

  async #mix(): Promise<void> {
    const records = this.#records;
    const epoch = Math.floor(records.answered / CALLS_PER_EPOCH);
    const mix = this.#choose(2) === 0 ? records.mixOf(`r/${epoch}/`, HOT) : records.mixOf("r/w", WIDE);
    const { outcome } = await mix.call({ name: this.#name, client: this.#client });
    if (outcome === "read" || outcome === "written") records.count();
  }

  async #row(): Promise<void> {
    const { seenRows } = this.#records;
    const key = `row/${this.#choose(ROWS)}`;
    const values = Object.fromEntries(COLUMNS.map((column) => [column, this.#value()]));
    const expected = seenRows.get(key);
    const dice = this.#choose(4);
    const run = (op: RowOp, call: () => Promise<RowResult>) => this.#records.run(this.#name, op, call);
    if (dice < 2) {
      const row = await run({ kind: "read", key }, () => this.#readRow(key));
      if (typeof row === "object" && row !== null) seenRows.set(key, row);
    } else if (dice === 2 || expected === undefined || Object.keys(expected).length === 0) {
      const entries = COLUMNS.map((column) => ({ key: `${key}/${column}`, value: values[column] ?? "" }));
      await run({ kind: "write", key, values }, async () => {
        await this.#client.putAll(entries, {});
        return null;
      });
    } else {
      const [from, to] = [expected["a"] ?? "", values["a"] ?? ""];
      const entries = [
        { key: `${key}/a`, expect: from, update: to },
        { key: `${key}/d`, expect: expected["d"] ?? "", update: to },
      ];
      const op: RowOp = { kind: "swap", key, expected: { a: from, d: expected["d"] ?? "" }, values: { a: to, d: to } };
      await run(op, () => this.#client.compareAndPutAll(entries, {}));
    }
  }

  async #readRow(key: string): Promise<Row> {
    const entries = await this.#client.scan({ start: `${key}/`, end: `${key}0`, readFrom: "leader" });
    return Object.fromEntries(entries.map((entry) => [String(entry.key).slice(key.length + 1), String(entry.value)]));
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
