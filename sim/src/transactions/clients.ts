/** The client processes of a transaction simulation. Each makes one call at a time, and can be killed during it. */
import { createClient, type RheaClient } from "@rhea/client";
import { RheaError, sleep } from "@rhea/common";
import { SNAPSHOT_COMMANDS, TransactionWorkload, type TransactionCommand } from "@rhea/linearizability";
import { regionsOf } from "../merges/merge-context.js";
import { processEnvironment, type ProcessEnvironment } from "../world/process-environment.js";
import type { SmallCluster } from "../world/small-cluster.js";

/** Among the keys at which regions are split. */
const PREFIXES = ["k02", "k05", "k08", "k11", "k14", "k17", "k20", "k23"];

export interface ClientOptions {
  /** For each client, the commands that it chooses from. */
  readonly commands: readonly (readonly TransactionCommand[])[];
  readonly maxPauseMs: number;
  readonly appendsPerGeneration?: number;
  readonly withoutCache?: true;
}

interface Caller {
  readonly name: string;
  readonly client: RheaClient;
  readonly env: ProcessEnvironment;
}

export class TransactionClients {
  readonly workload: TransactionWorkload;
  /** Opens the accounts, keeps a cache and makes the final reads. */
  readonly auditor: Caller;
  /** With their commands. */
  readonly running = new Map<Caller, readonly TransactionCommand[]>();
  /** Until the cache is open, if there is to be one. */
  lacksCache: boolean;
  operations = 0;
  completed = 0;
  readonly #cluster: SmallCluster;
  readonly #options: ClientOptions;
  #started = 0;
  #isStopping = false;

  constructor(cluster: SmallCluster, options: ClientOptions) {
    this.#options = options;
    this.#cluster = cluster;
    this.lacksCache = options.withoutCache !== true;
    this.auditor = this.#connect(10_000, 1_000);
    this.workload = new TransactionWorkload({
      prefixes: PREFIXES,
      clock: this.auditor.env.clock,
      choose: cluster.random.int,
      appendsPerGeneration: options.appendsPerGeneration,
    });
  }

  start(): void {
    const { later, onViolation } = this.#cluster;
    for (const commands of this.#options.commands) this.#startOne(commands);
    later(0, 300, () => void this.#openCache().catch(onViolation));
  }

  /** Kills a client and starts another. A call in progress stays open in the history. */
  killOne(): void {
    const [caller, commands] = this.#cluster.random.pick([...this.running]);
    caller.env.kill();
    this.running.delete(caller);
    this.#cluster.count("clientKilled");
    this.#startOne(commands);
  }

  /** A client's requests still arrive, but the responses do not. */
  blockResponses(): void {
    const { random, stores, partitions, later, count } = this.#cluster;
    const { name } = random.pick([...this.running.keys()]);
    later(100, 1_000, partitions.block(stores().map(({ node }) => [node, name])));
    count("responsesBlocked");
  }

  stop(): void {
    this.#isStopping = true;
  }

  close(): Promise<void> {
    return this.auditor.client.close();
  }

  #connect(timeoutMs: number, attemptTimeoutMs: number): Caller {
    const name = `c${this.#started++}`;
    const env = processEnvironment(this.#cluster, name);
    return { name, env, client: createClient({ pd: this.#cluster.pd, timeoutMs, attemptTimeoutMs }, env) };
  }

  #startOne(commands: readonly TransactionCommand[]): void {
    const { random, onViolation } = this.#cluster;
    // Short timeouts cause retries that overlap the original, and unknown outcomes.
    const caller = this.#connect(random.pick([300, 3_000]), random.pick([100, 500]));
    this.running.set(caller, commands);
    this.#work(caller, commands).then(() => this.running.delete(caller), onViolation);
  }

  async #openCache(): Promise<void> {
    while (this.lacksCache) {
      try {
        await this.workload.openCache(this.auditor);
        this.lacksCache = false;
      } catch (error) {
        if (RheaError.from(error).code !== "DEADLINE_EXCEEDED") throw error;
      }
    }
  }

  async #work(caller: Caller, commands: readonly TransactionCommand[]): Promise<void> {
    const { random, count } = this.#cluster;
    while (!this.#isStopping) {
      this.operations++;
      const { command, keys, outcome } = await this.workload.call(caller, commands);
      count(outcome === "ok" ? command : outcome);
      if (outcome === "ok") {
        this.completed++;
        if (keys.length > 1 && !SNAPSHOT_COMMANDS.some((read) => read === command))
          count(this.#spansRegions(keys) ? "crossRegionCommit" : "oneRegionCommit");
      }
      await sleep(caller.env.scheduler, random.between(1, this.#options.maxPauseMs));
    }
    await caller.client.close();
  }

  #spansRegions(keys: readonly string[]): boolean {
    return regionsOf(this.#cluster).some(
      ({ start }) => keys.some((key) => key < start) && keys.some((key) => key >= start),
    );
  }
}
