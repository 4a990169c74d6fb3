/** A random workload of list appends and bank transfers, through transactions and single-key calls. Callers supply clients, concurrency and faults. */
import { RheaError, type Clock } from "@rhea/common";
import { createHistory, type History } from "../record.js";
import { checkBank } from "./bank.js";
import { commit, type TransactionClient, type Values } from "./client.js";
import { checkListAppend, type ListResult, type Lists, type ListTransaction } from "./list-append.js";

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
type Command = (typeof TRANSACTION_COMMANDS)[number];

const OPENING_BALANCE = 5;
/** Then the workload moves to new keys, which keeps the lists short and has transactions lock absent keys. */
const APPENDS_PER_GENERATION = 60;
/** No fault explains these errors. */
const UNEXPECTED_CODES = ["INVALID_ARGUMENT", "INTERNAL", "PROCEDURE_NOT_FOUND"];

interface Options {
  /** Each holds one account and one current list. Split regions between them. At least three. */
  readonly prefixes: readonly string[];
  readonly clock: Clock;
  /** Returns a whole number in [0, bound). */
  readonly choose: (bound: number) => number;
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

function listsOf(keys: readonly string[], values: Values): Lists {
  return Object.fromEntries(keys.map((key, i) => [key, values[i] ? values[i].split(",").map(Number) : []]));
}

export class TransactionWorkload {
  readonly #options: Options;
  readonly #accounts: readonly string[];
  readonly #history: History<ListTransaction, ListResult>;
  readonly #listKeys = new Set<string>();
  #lastElement = 0;
  #anomaly: string | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#accounts = options.prefixes.map((prefix) => `${prefix}/account`);
    this.#history = createHistory(options.clock);
  }

  /** Call it once, before any other call and any fault. */
  async openAccounts({ client }: Caller): Promise<void> {
    await client.putAll(
      this.#accounts.map((key) => ({ key, value: String(OPENING_BALANCE) })),
      {},
    );
  }

  /** Runs one random command and records it. Errors that faults can cause are reported, not thrown. */
  async call(caller: Caller): Promise<CallReport> {
    const command = TRANSACTION_COMMANDS[this.#options.choose(TRANSACTION_COMMANDS.length)] ?? "get";
    const keys = this.#chooseKeys(command);
    try {
      return { command, keys, outcome: (await this.#run(caller, command, keys)) ? "ok" : "checkFailed" };
    } catch (error) {
      if (!(error instanceof RheaError)) throw error;
      if (UNEXPECTED_CODES.includes(error.code)) this.#anomaly ??= `${command}: ${error.code}: ${error.message}`;
      return { command, keys, outcome: error.code };
    }
  }

  /** Reads every list and account after the faults have ended. Can be repeated if it rejects. */
  async readBack(caller: Caller): Promise<void> {
    await this.#readEach(caller, [...this.#listKeys]);
    await this.#run(caller, "atomicAudit", this.#accounts);
  }

  /** Describes the first anomaly, or returns undefined. */
  check(): string | undefined {
    return this.#anomaly ?? checkListAppend(this.#history.operations());
  }

  /** Checks a copy of all keys, such as a backup: it must hold the bank's total, and all appends of a transaction or none. */
  checkSnapshot(rows: ReadonlyMap<string, string>): string | undefined {
    for (const { op } of this.#history.operations()) {
      const present = Object.entries(op.appends).map(([key, element]) =>
        (rows.get(key) ?? "").split(",").includes(String(element)),
      );
      if (new Set(present).size > 1) return `only some of the appends ${JSON.stringify(op.appends)} are present`;
    }
    return this.#checkBalances(this.#accounts.map((key) => rows.get(key)));
  }

  #checkBalances(balances: Values): string | undefined {
    return checkBank(balances, OPENING_BALANCE * this.#accounts.length);
  }

  #chooseKeys(command: Command): readonly string[] {
    const { prefixes, choose } = this.#options;
    const sample = (pool: string[], length: number) =>
      Array.from({ length }, () => pool.splice(choose(pool.length), 1)).flat();
    if (command === "atomicAudit") return this.#accounts;
    if (command.endsWith("Transfer")) return sample([...this.#accounts], 2);
    const generation = Math.floor(this.#lastElement / APPENDS_PER_GENERATION);
    const lists = prefixes.map((prefix) => `${prefix}/list/${generation}`);
    for (const key of lists) this.#listKeys.add(key);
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
      case "merge":
        return this.#record(caller, { writes: keys }, (element) =>
          client.merge(key, String(element), {}).then(() => []),
        );
      case "executeAppend":
        return this.#record(caller, { gets: keys, writes: keys }, (element) => execute(client, keys, { element }));
      case "atomicAppend":
      case "compareAndAppend":
        return this.#append(caller, keys, command === "atomicAppend");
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

  #readOne(caller: Caller, command: "get" | "scan", key: string): Promise<boolean> {
    const options = { readFrom: this.#options.choose(2) === 0 ? "leader" : "any" } as const;
    return this.#record(caller, { gets: [key] }, async () => {
      if (command === "get") return [(await caller.client.get(key, options))?.toString()];
      const entries = await caller.client.scan({ start: key, end: `${key}\0`, ...options });
      return entries.map(({ value }) => value.toString());
    });
  }

  /** `multiGet` is no snapshot across regions, so each key is an operation of its own. */
  async #readEach({ name, client }: Caller, keys: readonly string[]): Promise<Values> {
    const reads = keys.map((key) => ({ key, id: this.#history.invoke(name, { appends: {}, checks: {} }) }));
    const values = (await client.multiGet(keys, { readFrom: "leader" })).map((value) => value?.toString());
    for (const [i, { key, id }] of reads.entries()) this.#history.complete(id, listsOf([key], [values[i]]));
    return values;
  }

  async #append(caller: Caller, keys: readonly string[], usesBuilder: boolean): Promise<boolean> {
    const { choose } = this.#options;
    // Keys that are only checked or only read expose write skew.
    const checked = keys.filter((_, i) => !usesBuilder || i === 0 || choose(4) > 0);
    const writes = checked.filter((_, i) => !usesBuilder || i === 0 || choose(3) > 0);
    const gets = usesBuilder ? keys : [];
    const before = await this.#readEach(caller, checked);
    const isCommitted = await this.#record(
      caller,
      { gets, writes, checks: listsOf(checked, before) },
      async (element) => {
        const updates = checked.map((key, i) => {
          const expect = before[i];
          const appended = expect === undefined ? String(element) : `${expect},${element}`;
          return { key, expect, update: writes.includes(key) ? appended : expect };
        });
        if (usesBuilder) return commit(caller.client, updates, gets);
        return (await caller.client.compareAndPutAll(updates, {})) ? [] : undefined;
      },
    );
    // The response can precede the writes in other regions, so a read right after it is the most likely to be stale.
    if (isCommitted) await this.#readOne(caller, choose(2) === 0 ? "get" : "scan", keys[0] ?? "");
    return isCommitted;
  }

  /** An account that becomes empty is deleted. */
  async #transfer({ client }: Caller, keys: readonly string[], usesBuilder: boolean): Promise<boolean> {
    const before = (await client.multiGet(keys, { readFrom: "leader" })).map((value) => value?.toString());
    const amount = Math.min(Number(before[0] ?? 0), 1 + this.#options.choose(OPENING_BALANCE));
    const updates = keys.map((key, i) => {
      const balance = Number(before[i] ?? 0) + (i === 0 ? -amount : amount);
      return { key, expect: before[i], update: balance === 0 ? undefined : String(balance) };
    });
    return usesBuilder ? (await commit(client, updates, [])) !== undefined : client.compareAndPutAll(updates, {});
  }

  /** Records one call on lists. `send` appends its element to `writes`, and returns the values of `gets`, or undefined if a check failed. */
  async #record(
    { name }: Caller,
    { gets = [], writes = [], checks = {} }: { gets?: readonly string[]; writes?: readonly string[]; checks?: Lists },
    send: (element: number) => Promise<Values | undefined>,
  ): Promise<boolean> {
    const element = writes.length > 0 ? ++this.#lastElement : 0;
    const id = this.#history.invoke(name, { appends: Object.fromEntries(writes.map((key) => [key, element])), checks });
    try {
      const values = await send(element);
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
