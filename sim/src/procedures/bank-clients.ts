/**
 * The clients of the procedure simulation: they transfer money with `execute`, and record each outcome. In the end an
 * acknowledged transfer must be in both accounts exactly once, a refused one in neither, and one with an unknown
 * outcome in both or neither.
 */
import { InvariantError, RheaError, sleep } from "@rhea/common";
import { createClient, type RheaClient } from "@rhea/client";
import type { SimContext } from "../world/context.js";
import { processEnvironment } from "../world/process-environment.js";

const OPENING = 20;
/** Each account lists the moves that have changed it, so one that is lost, halved or doubled shows. */
export const LEDGER = `export const name = "move", version = 1;
export function run(keys, args) {
  const { id, amount } = JSON.parse(args);
  const accounts = keys.map((key) => JSON.parse(key.get() ?? '{"balance":${OPENING},"moves":[]}'));
  accounts.forEach(({ balance, moves }, i) => {
    keys[i].put(JSON.stringify({ balance: balance + (i === 0 ? -amount : amount), moves: [...moves, id] }));
  });
  if (accounts[0].balance < amount) throw new Error("too little");
  return String(accounts[0].moves.length);
}`;
/** Regions split only at keys such as `k03`, so the accounts of one bank always share a region. */
const BANKS = ["k03", "k09", "k15", "k21"];
const ACCOUNTS = ["/a", "/b", "/c"];

interface Move {
  readonly keys: readonly [string, string];
  readonly amount: number;
  /** A number: it was acknowledged, after that many earlier moves of its first account. */
  outcome: number | "refused" | "unknown";
}

interface Account {
  readonly balance: number;
  readonly moves: readonly number[];
}

export class BankClients {
  running = 0;
  isStopped = false;
  readonly #sim: SimContext;
  readonly #bankClients;
  readonly #moves: Move[] = [];

  constructor(sim: SimContext, pd: readonly string[]) {
    this.#sim = sim;
    this.#bankClients = ["c0", "c1", "c2", "c3"].map((node) => {
      const env = processEnvironment(sim, node);
      return { node, env, client: createClient({ pd, timeoutMs: 3_000, attemptTimeoutMs: 300 }, env) };
    });
  }

  get nodes(): string[] {
    return this.#bankClients.map(({ node }) => node);
  }

  get operations(): number {
    return this.#moves.length;
  }

  get completed(): number {
    return this.#moves.filter(({ outcome }) => typeof outcome === "number").length;
  }

  start(): void {
    const { random, onViolation } = this.#sim;
    for (const { client, env } of this.#bankClients) {
      const work = async (): Promise<void> => {
        while (!this.isStopped) {
          await this.#move(client);
          await sleep(env.scheduler, random.between(0, 150));
        }
      };
      this.running++;
      work().then(() => this.running--, onViolation);
    }
  }

  /** Reads all accounts, and reports what is wrong with them as a violation. Call it once `running` is 0. */
  async audit(): Promise<void> {
    const rows = (await this.#bankClients[0]?.client.scan()) ?? [];
    const problem = this.#check(
      new Map(rows.map(({ key, value }) => [String(key), JSON.parse(String(value)) as Account])),
    );
    if (problem !== undefined) this.#sim.onViolation(new InvariantError(problem));
  }

  async close(): Promise<void> {
    for (const { client } of this.#bankClients) await client.close();
  }

  async #move(client: RheaClient): Promise<void> {
    const { random, count } = this.#sim;
    const [bank, from] = [random.pick(BANKS), random.pick(ACCOUNTS)];
    const keys = [bank + from, bank + random.pick(ACCOUNTS.filter((one) => one !== from))] as const;
    const move: Move = { keys, amount: random.pick([1, 5, 15]), outcome: "unknown" };
    const args = JSON.stringify({ id: this.#moves.push(move) - 1, amount: move.amount });
    try {
      move.outcome = Number(await client.execute({ name: "move", version: 1, keys, args }));
    } catch (error) {
      if (!(error instanceof RheaError)) throw error;
      count(error.code);
      if (error.code === "PROCEDURE_FAILED" || error.details.maybeApplied === false) move.outcome = "refused";
    }
  }

  #check(accounts: ReadonlyMap<string, Account>): string | undefined {
    const balances = new Map<string, number>();
    for (const [id, { keys, amount, outcome }] of this.#moves.entries()) {
      const [from = [], to = []] = keys.map((key) => accounts.get(key)?.moves);
      const times = [from, to].map((moves) => moves.filter((one) => one === id).length).join();
      const isApplied = times === "1,1";
      const matchesOutcome = outcome === "unknown" || (outcome === "refused" ? !isApplied : from[outcome] === id);
      if (!matchesOutcome || !(isApplied || times === "0,0"))
        return `move ${id} (${outcome}) is ${times} times in ${keys.join()}`;
      if (isApplied)
        for (const [i, key] of keys.entries())
          balances.set(key, (balances.get(key) ?? OPENING) + (i === 0 ? -amount : amount));
    }
    for (const [key, { balance }] of accounts)
      if (balance < 0 || balance !== balances.get(key))
        return `${key} has ${balance}, not ${balances.get(key) ?? OPENING}`;
    return undefined;
  }
}
