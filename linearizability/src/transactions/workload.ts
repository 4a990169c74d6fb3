/**
 * A random workload of list appends and bank transfers, through transactions and single-key calls. Callers supply
 * clients, concurrency and faults.
 *
 * Each write to lists appends a number that no other call uses, which lets `checkListAppend` infer the order of the
 * writes and check strict serializability. Transfers are not recorded. Instead, every consistent read of all accounts
 * must show the opening total.
 */
import { RheaError, isInRange, type Clock, type KeyRange } from "@rhea/common";
import { createHistory, type History } from "../record.js";
import { checkBank } from "./bank.js";
import { commit, comparisonsOf, type Cache, type TransactionClient, type Values } from "./client.js";
import { checkListAppend, type ListResult, type Lists, type ListTransaction } from "./list-append.js";
import { observeScan, observeSnapshot, rowsOf, type Observation } from "./range-reads.js";

/** The procedure that the stores must have loaded. It returns the values from before its writes. */
export const TRANSACTION_PROCEDURE = `export const name = "update", version = 1;
export function run(keys, args) {
  const { element, amount } = JSON.parse(args);
  const before = keys.map((key) => key.get() ?? "");
  keys.forEach((key, i) => {
    if (amount === undefined) key.put(before[i] === "" ? String(element) : before[i] + "," + element);
    else key.put(String(Number(before[i]) + (i === 0 ? -amount : amount)));
  });
  if (Number(before[0]) < amount) throw new Error("insufficient funds");
  return JSON.stringify(before);
}`;

export const TRANSACTION_COMMANDS = [
  "atomicRead",
  "atomicAppend",
  "compareAndAppend",
  "executeAppend",
  "atomicAudit",
  "atomicTransfer",
  "compareAndTransfer",
  "executeTransfer",
  "get",
  "scan",
  "merge",
] as const;
/** Reads of several regions at one instant. */
export const SNAPSHOT_COMMANDS = ["multiGet", "fullScan", "limitedScan", "snapshot"] as const;
/** Writes that depend on versions. */
export const VERSION_COMMANDS = ["versionAppend", "interactiveAppend"] as const;
/** Writes that depend on ranges. */
export const RANGE_COMMANDS = ["scanAppend", "tokenTransfer"] as const;
export type TransactionCommand = (
  | typeof RANGE_COMMANDS
  | typeof TRANSACTION_COMMANDS
  | typeof SNAPSHOT_COMMANDS
  | typeof VERSION_COMMANDS
)[number];
type Command = TransactionCommand;

const OPENING_BALANCE = 5;
/**
 * After this many appends the workload moves to new keys. That keeps lists short, and makes transactions lock absent
 * keys.
 */
const APPENDS_PER_GENERATION = 60;
/** A transaction's scan is recorded for this many of the newest lists, or the history would grow quadratically. */
const SCANNED_LISTS = 64;
/** No fault explains these errors. */
const UNEXPECTED_CODES = ["INVALID_ARGUMENT", "INTERNAL", "PROCEDURE_NOT_FOUND"];

interface Options {
  /** Each holds one account and one current list. Split regions between them. At least three, in key order. */
  readonly prefixes: readonly string[];
  readonly clock: Clock;
  /** Returns a whole number in [0, bound). */
  readonly choose: (bound: number) => number;
  /** Default 60. With fewer, more of the appends insert a key. */
  readonly appendsPerGeneration?: number | undefined;
  /** Text to store after a list's element, to make values large. It has no comma and begins with no digit. */
  readonly paddingOf?: (element: number) => string;
}

interface Caller {
  readonly name: string;
  readonly client: TransactionClient;
}

interface CallReport {
  readonly command: Command;
  readonly keys: readonly string[];
  /** `ok`, `checkFailed` or an error code. */
  readonly outcome: string;
}

/** Parses a stored list. `parseInt` drops the padding after each element. */
const elementsOf = (list: string | undefined): number[] =>
  list ? list.split(",").map((element) => Number.parseInt(element)) : [];

function listsOf(keys: readonly string[], values: Values): Lists {
  return Object.fromEntries(keys.map((key, i) => [key, elementsOf(values[i])]));
}

const appended = (list: string | undefined, element: string): string =>
  list === undefined ? element : `${list},${element}`;

export class TransactionWorkload {
  /** How many states of caches have been recorded. */
  cacheSamples = 0;
  readonly #options: Options;
  readonly #accounts: readonly string[];
  readonly #history: History<ListTransaction, ListResult>;
  readonly #listKeys = new Set<string>();
  readonly #range: KeyRange;
  /**
   * Reads of a snapshot or cache show an earlier instant than that of their own call. `check` gives each such read, by
   * id, the interval from the invocation of operation `from` to the return of operation `to`.
   */
  readonly #intervals = new Map<number, { readonly from: number; readonly to: number }>();
  readonly #caches: Cache[] = [];
  #lastElement = 0;
  #anomaly: string | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#accounts = options.prefixes.map((prefix) => `${prefix}/account`);
    this.#range = { start: `${options.prefixes[0] ?? ""}/`, end: `${options.prefixes.at(-1) ?? ""}0` };
    this.#history = createHistory(options.clock);
  }

  /** Call it once, before any other call and any fault. */
  async openAccounts({ client }: Caller): Promise<void> {
    await client.putAll(
      this.#accounts.map((key) => ({ key, value: String(OPENING_BALANCE) })),
      {},
    );
  }

  /** Runs one of the commands and records it. Errors that faults can cause are reported, not thrown. */
  async call(caller: Caller, commands: readonly Command[]): Promise<CallReport> {
    const command = commands[this.#options.choose(commands.length)] ?? "get";
    const keys = this.#chooseKeys(command);
    try {
      return { command, keys, outcome: (await this.#run(caller, command, keys)) ? "ok" : "checkFailed" };
    } catch (error) {
      if (!(error instanceof RheaError)) throw error;
      if (UNEXPECTED_CODES.includes(error.code)) this.#anomaly ??= `${command}: ${error.code}: ${error.message}`;
      return { command, keys, outcome: error.code };
    }
  }

  /**
   * Opens a cache, which ends with its client, and records each of its states. A state must have existed since this
   * call, and must not be older than the one before. Can be repeated if it rejects.
   */
  async openCache({ name, client }: Caller): Promise<void> {
    const from = this.#invokeRead(name);
    const state: { cache?: Cache; rows: Observation["rows"] } = { rows: new Map() };
    const sample = (): void => {
      if (state.cache === undefined) return;
      const rows = rowsOf(state.cache.entries());
      for (const [key, list] of state.rows)
        if (this.#listKeys.has(key) && rows.get(key)?.startsWith(list) !== true)
          this.#anomaly ??= `a cache went back from [${elementsOf(list).join()}] to [${elementsOf(rows.get(key)).join()}] in ${key}`;
      state.rows = rows;
      const id = this.#invokeRead(`${name}'s cache`);
      this.#intervals.set(id, { from, to: id });
      this.#completeRead(id, "cache", { ...this.#range, rows });
      this.cacheSamples++;
    };
    const onError = ({ message }: Error): void => void (this.#anomaly ??= `a cache failed: ${message}`);
    state.cache = await client.cache({ ...this.#range, onChange: sample, onError });
    this.#caches.push(state.cache);
    sample();
  }

  /** Must become true once the writes have ended. */
  async areCachesCurrent({ client }: Caller): Promise<boolean> {
    const current = JSON.stringify([...rowsOf(await client.scan({ ...this.#range, readFrom: "leader" }))]);
    return this.#caches.every((cache) => JSON.stringify([...rowsOf(cache.entries())]) === current);
  }

  /** Reads every list and account after the faults have ended. Can be repeated if it rejects. */
  async readBack(caller: Caller): Promise<void> {
    await this.#readEach(caller, [...this.#listKeys]);
    await this.#run(caller, "atomicAudit", this.#accounts);
  }

  /** Describes the first anomaly, or returns undefined. */
  check(): string | undefined {
    const operations = this.#history.operations().map((operation, id, all) => {
      const { from = id, to = id } = this.#intervals.get(id) ?? {};
      const [{ invokedAt, invokedMs }, { returnedAt, returnedMs }] = [all[from] ?? operation, all[to] ?? operation];
      return { ...operation, invokedAt, invokedMs, returnedAt, returnedMs };
    });
    return this.#anomaly ?? checkListAppend(operations);
  }

  /**
   * Checks a copy of all keys, such as a backup: it must hold the bank's total, and all appends of a transaction or
   * none.
   */
  checkSnapshot(rows: ReadonlyMap<string, string>): string | undefined {
    for (const { op } of this.#history.operations()) {
      const present = Object.entries(op.appends).map(([key, element]) => elementsOf(rows.get(key)).includes(element));
      if (new Set(present).size > 1) return `only some of the appends ${JSON.stringify(op.appends)} are present`;
    }
    return this.#checkBalances(this.#accounts.map((key) => rows.get(key)));
  }

  #checkBalances(balances: Values): string | undefined {
    return checkBank(balances, OPENING_BALANCE * this.#accounts.length);
  }

  get #generation(): number {
    return Math.floor(this.#lastElement / (this.#options.appendsPerGeneration ?? APPENDS_PER_GENERATION));
  }

  #listsOfGeneration(generation: number): string[] {
    return this.#options.prefixes.map((prefix) => `${prefix}/list/${generation}`);
  }

  #chooseKeys(command: Command): readonly string[] {
    const { choose } = this.#options;
    const sample = (pool: string[], length: number) =>
      Array.from({ length }, () => pool.splice(choose(pool.length), 1)).flat();
    if (command === "atomicAudit") return this.#accounts;
    if (command.endsWith("Transfer")) return sample([...this.#accounts], 2);
    const lists = this.#listsOfGeneration(this.#generation);
    for (const key of lists) this.#listKeys.add(key);
    if (command === "multiGet") return sample(lists, 2 + choose(lists.length - 1));
    return sample(lists, ["get", "scan", "merge"].includes(command) ? 1 : 2 + choose(2));
  }

  /** Returns false if a check failed. */
  async #run(caller: Caller, command: Command, keys: readonly string[]): Promise<boolean> {
    const { client } = caller;
    const [key = ""] = keys;
    switch (command) {
      case "get":
      case "scan":
        return this.#readOne(caller, command, key);
      case "atomicRead":
        return this.#record(caller, { gets: keys }, () => commit(client, [], keys));
      case "multiGet":
        return this.#record(caller, { gets: keys }, async () =>
          (await client.multiGet(keys, this.#chooseReplica())).map((value) => value?.toString()),
        );
      case "fullScan":
      case "limitedScan":
        return this.#scanRange(caller, command, key).then(() => true);
      case "snapshot":
        return this.#readSnapshot(caller, keys).then(() => true);
      case "merge":
        return this.#record(caller, { writes: keys }, (element) => client.merge(key, element, {}).then(() => []));
      case "executeAppend":
        return this.#record(caller, { gets: keys, writes: keys }, (element) => execute(client, keys, { element }));
      case "interactiveAppend":
        return this.#appendInteractively(caller, keys);
      case "scanAppend":
        return this.#appendAfterScan(caller, keys);
      case "tokenTransfer":
        return this.#transferAfterLists(caller, keys);
      case "atomicAppend":
      case "compareAndAppend":
      case "versionAppend":
        return this.#append(caller, keys, command);
      case "atomicAudit": {
        const balances = await commit(client, [], keys);
        this.#anomaly ??= this.#checkBalances(balances ?? []);
        return true;
      }
      case "executeTransfer":
        return execute(client, keys, { amount: 1 + this.#options.choose(OPENING_BALANCE) }).then(() => true);
      case "atomicTransfer":
      case "compareAndTransfer":
        return this.#transfer(caller, keys, command === "atomicTransfer");
    }
  }

  #chooseReplica(): { readonly readFrom: "leader" | "any" } {
    return { readFrom: this.#options.choose(2) === 0 ? "leader" : "any" };
  }

  #invokeRead(name: string): number {
    return this.#history.invoke(name, { appends: {}, checks: {} });
  }

  /** Records only the last two generations of lists, or the history would grow quadratically. */
  #completeRead(id: number, what: string, { start, end, rows }: Observation): void {
    const isCovered = (key: string): boolean => start <= key && key < end;
    const recent = [this.#generation - 1, this.#generation].flatMap((one) => this.#listsOfGeneration(one));
    const keys = recent.filter((key) => this.#listKeys.has(key) && isCovered(key));
    this.#history.complete(
      id,
      listsOf(
        keys,
        keys.map((key) => rows.get(key)),
      ),
    );
    if (!this.#accounts.every(isCovered)) return;
    const anomaly = this.#checkBalances(this.#accounts.map((key) => rows.get(key)));
    this.#anomaly ??= anomaly && `${what}: ${anomaly}`;
  }

  /** A limited scan begins at `key`, and ends up to about five prefixes further. */
  async #scanRange({ name, client }: Caller, command: Command, key: string): Promise<void> {
    const { choose } = this.#options;
    const isReverse = choose(2) === 0;
    const limited = {
      ...(isReverse ? { end: `${key}\0` } : { start: key }),
      limit: 1 + choose(5 * (this.#generation + 2)),
    };
    const range = { ...this.#range, ...this.#chooseReplica(), ...(command === "limitedScan" ? limited : {}) };
    const id = this.#invokeRead(name);
    this.#completeRead(id, command, await observeScan(client, range, isReverse));
  }

  /** What a snapshot returns later must have held while it was being taken. */
  async #readSnapshot({ name, client }: Caller, keys: readonly string[]): Promise<void> {
    const taking = this.#invokeRead(name);
    const snapshot = await client.snapshot(this.#range);
    this.#history.complete(taking, {});
    const rows = await observeSnapshot(snapshot, keys, 2 * (this.#generation + 2));
    const id = this.#invokeRead(`${name}'s snapshot`);
    this.#intervals.set(id, { from: taking, to: taking });
    this.#completeRead(id, "snapshot", { ...this.#range, rows });
  }

  #readOne(caller: Caller, command: "get" | "scan", key: string): Promise<boolean> {
    const options = this.#chooseReplica();
    return this.#record(caller, { gets: [key] }, async () => {
      if (command === "get") return [(await caller.client.get(key, options))?.toString()];
      const entries = await caller.client.scan({ start: key, end: `${key}\0`, ...options });
      return entries.map(({ value }) => value.toString());
    });
  }

  /** Records each key as an operation of its own. */
  async #readEach({ name, client }: Caller, keys: readonly string[]): Promise<Values> {
    const reads = keys.map((key) => ({ key, id: this.#invokeRead(name) }));
    const values = (await client.multiGet(keys, { readFrom: "leader" })).map((value) => value?.toString());
    for (const [i, { key, id }] of reads.entries()) this.#history.complete(id, listsOf([key], [values[i]]));
    return values;
  }

  async #readEntry(
    { name, client }: Caller,
    key: string,
  ): Promise<{ list: string | undefined; version: string | null }> {
    const id = this.#invokeRead(name);
    const entry = await client.getEntry(key);
    const list = entry?.value.toString();
    this.#history.complete(id, listsOf([key], [list]));
    return { list, version: entry?.version ?? null };
  }

  async #append(caller: Caller, keys: readonly string[], command: Command): Promise<boolean> {
    const { choose } = this.#options;
    const usesBuilder = command !== "compareAndAppend";
    // Keys that are only checked or only read expose write skew.
    const checked = keys.filter((_, i) => !usesBuilder || i === 0 || choose(4) > 0);
    const writes = checked.filter((_, i) => !usesBuilder || i === 0 || choose(3) > 0);
    const gets = usesBuilder ? keys : [];
    const entries =
      command === "versionAppend" ? await Promise.all(checked.map((key) => this.#readEntry(caller, key))) : undefined;
    const before = entries?.map(({ list }) => list) ?? (await this.#readEach(caller, checked));
    const isCommitted = await this.#record(
      caller,
      { gets, writes, checks: listsOf(checked, before) },
      async (element) => {
        const updates = checked.map((key, i) => {
          const expect = before[i];
          const update = writes.includes(key) ? appended(expect, element) : expect;
          return { key, expect, update, ...(entries && { version: entries[i]?.version }) };
        });
        if (usesBuilder) return commit(caller.client, updates, gets);
        return (await caller.client.compareAndPutAll(comparisonsOf(updates), {})) ? [] : undefined;
      },
    );
    // The response can precede the writes in other regions, so a read right after it is the most likely to be stale.
    if (isCommitted) await this.#readOne(caller, choose(2) === 0 ? "get" : "scan", keys[0] ?? "");
    return isCommitted;
  }

  /** Reads the keys one by one, and appends to some of them. */
  #appendInteractively(caller: Caller, keys: readonly string[]): Promise<boolean> {
    const writes = keys.slice(0, 1 + this.#options.choose(keys.length));
    return this.#record(caller, { gets: keys, writes }, (element) =>
      caller.client.transaction(async (tx) => {
        const before: (string | undefined)[] = [];
        for (const key of keys) before.push((await tx.get(key))?.toString());
        for (const [i, key] of writes.entries()) tx.put(key, appended(before[i], element));
        return before;
      }),
    );
  }

  /** Scans from the lowest key to the highest, and appends to one of them. A list that the scan lacks was absent. */
  #appendAfterScan(caller: Caller, keys: readonly string[]): Promise<boolean> {
    const { choose } = this.#options;
    const [[key = ""], sorted, isReverse] = [keys, keys.toSorted(), choose(2) === 0];
    const limited = choose(3) === 0 && { limit: 1 + choose(3 * (this.#generation + 2)) };
    const range = { start: sorted[0] ?? "", end: `${sorted.at(-1) ?? ""}\0`, ...limited };
    const gets = [key];
    return this.#record(caller, { gets, writes: [key] }, async (element) => {
      const [{ start, end, rows }, before] = await caller.client.transaction(async (tx) => {
        const seen = await observeScan(tx, range, isReverse);
        const list = isInRange(key, seen.start, seen.end) ? seen.rows.get(key) : (await tx.get(key))?.toString();
        tx.put(key, appended(list, element));
        return [seen, list] as const;
      });
      // `#record` reads `gets` only after this callback, so it also records the lists that the scan has covered.
      gets.push(...[...this.#listKeys].slice(-SCANNED_LISTS).filter((other) => isInRange(other, start, end)));
      return gets.map((one) => (one === key ? before : rows.get(one)));
    });
  }

  /** Empties an account into another. Only range tokens guard them, against inserts and deletes too. */
  async #transferAfterLists({ client }: Caller, [from = "", to = ""]: readonly string[]): Promise<boolean> {
    const list = (key: string) => client.scanPage({ start: key.slice(0, -1), end: `${key}~`, forTransaction: true });
    const pages = await Promise.all([list(from), list(to)]);
    const sum = pages.reduce((total, { entries }) => total + Number(entries[0]?.value.toString() ?? 0), 0);
    const transaction = client.atomic().delete(from).put(to, String(sum));
    for (const { rangeToken = "" } of pages) transaction.checkRange(rangeToken);
    return (await transaction.commit()).ok;
  }

  /** An account that becomes empty is deleted. */
  async #transfer({ client }: Caller, keys: readonly string[], usesBuilder: boolean): Promise<boolean> {
    const before = (await client.multiGet(keys, { readFrom: "leader" })).map((value) => value?.toString());
    const amount = Math.min(Number(before[0] ?? 0), 1 + this.#options.choose(OPENING_BALANCE));
    const updates = keys.map((key, i) => {
      const balance = Number(before[i] ?? 0) + (i === 0 ? -amount : amount);
      return { key, expect: before[i], update: balance === 0 ? undefined : String(balance) };
    });
    return usesBuilder
      ? (await commit(client, updates, [])) !== undefined
      : client.compareAndPutAll(comparisonsOf(updates), {});
  }

  /**
   * Records one call on lists. `send` appends its element to `writes`, and returns the values of `gets`, or undefined
   * if a check failed.
   */
  async #record(
    { name }: Caller,
    { gets = [], writes = [], checks = {} }: { gets?: readonly string[]; writes?: readonly string[]; checks?: Lists },
    send: (element: string) => Promise<Values | undefined>,
  ): Promise<boolean> {
    const element = writes.length > 0 ? ++this.#lastElement : 0;
    const id = this.#history.invoke(name, { appends: Object.fromEntries(writes.map((key) => [key, element])), checks });
    try {
      const values = await send(`${element}${this.#options.paddingOf?.(element) ?? ""}`);
      this.#history.complete(id, values === undefined ? "checkFailed" : listsOf(gets, values));
      return values !== undefined;
    } catch (error) {
      if (error instanceof RheaError && error.details.maybeApplied === false) this.#history.fail(id);
      throw error;
    }
  }
}

async function execute(client: TransactionClient, keys: readonly string[], args: object): Promise<Values> {
  const result = await client.execute({ name: "update", version: 1, keys, args: JSON.stringify(args) });
  return JSON.parse(result ?? "") as Values;
}
