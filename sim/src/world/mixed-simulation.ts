/**
 * A small store simulation whose clients mix every command (`Mix` of `@rhea/linearizability`) while leaders change,
 * regions split and merge, stores crash and clocks step. After healing, all calls must end, the replicas must be
 * identical, and the history with its final reads must be linearizable.
 */
import { createClient } from "@rhea/client";
import { InvariantError, sleep } from "@rhea/common";
import { MIX_PROCEDURE, Mix } from "@rhea/linearizability";
import { compileProcedures } from "@rhea/store";
import { createProcessTime } from "@rhea/testkit";
import { ADMIN_FAULTS } from "./admin-faults.js";
import type { SimulationReport } from "./store-simulation.js";
import { restartAll } from "./sim-cluster.js";
import { startSmallCluster, type SmallCluster } from "./small-cluster.js";
import { createSimContext } from "./context.js";
import { STORE_FAULTS } from "./store-faults.js";
import { compareReplicas, isConverged } from "./invariants.js";

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, restartAll };
const WEIGHTED_FAULTS = [
  ...[
    "crash",
    "crash",
    "kill",
    "partition",
    "pause",
    "loss",
    "reset",
    "stormyLeader",
    "restartAll",
    "clockJump",
    "clockJump",
  ],
  ...["split", "split", "busySplit", "transfer", "transfer", "move", "merge", "merge"],
] as const;
const RAFT = { tickMs: 25, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 4096 };
const CHAOS_MS = 10_000;
const CLIENTS = 8;
/** Among the keys at which regions are split. */
const KEYS = ["k02", "k05", "k08", "k11", "k14", "k17", "k20", "k23"];

/**
 * Runs one seed. A violation is returned in the report, not thrown. Its counts include the commands that were answered.
 */
export async function runMixedSimulation(seed: number): Promise<SimulationReport> {
  const procedures = () => compileProcedures([{ file: "swap.mjs", text: MIX_PROCEDURE }]);
  const cluster = await startSmallCluster(createSimContext(seed), { storeCount: 4, raft: RAFT, procedures });
  const { queue, random, stores, violations, until } = cluster;
  const clients = new MixedClients(cluster);
  const endMs = queue.nowMs + CHAOS_MS;
  while (queue.nowMs < endMs && violations.length === 0) {
    await queue.runUntil(queue.nowMs + random.between(100, 900));
    FAULTS[random.pick(WEIGHTED_FAULTS)](cluster);
  }
  cluster.heal();
  clients.stop();
  await until("no progress after healing", () => (clients.running > 0 ? `${clients.running} calls go on` : ""));
  await until("the last reads did not end", () => clients.readBack());
  await until("the replicas did not converge", async () => isConverged(stores()) || compareReplicas(stores()));
  const [problem] = clients.mix.check();
  if (problem !== undefined) violations.push(new InvariantError(`not linearizable: ${problem.witness}`));
  return cluster.end(clients);
}

/** They start when constructed, each with one call at a time. */
export class MixedClients {
  readonly mix: Mix;
  operations = 0;
  completed = 0;
  running = CLIENTS;
  readonly #cluster: SmallCluster;
  readonly #callers;
  #isStopping = false;

  constructor(cluster: SmallCluster) {
    const { queue, random, net, pd } = cluster;
    const { clock, scheduler } = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
    this.#cluster = cluster;
    this.mix = new Mix({
      keys: KEYS,
      hasProcedure: true,
      clock,
      random: () => random.fraction(),
      sleep: (ms) => sleep(scheduler, ms),
    });
    this.#callers = Array.from({ length: CLIENTS }, (_, i) => {
      const name = `c${i}`;
      const time = createProcessTime(queue, random, { rate: 1, wallOffsetMs: random.between(-1_000, 1_000) });
      // Some give up during a fault, so that outcomes stay unknown.
      const options = { pd, timeoutMs: random.pick([300, 3_000]), attemptTimeoutMs: random.pick([70, 300]) };
      return { name, client: createClient(options, { ...time, net: net.processNet(name, time).net, rng: random }) };
    });
    for (const caller of this.#callers) {
      const work = async (): Promise<void> => {
        while (!this.#isStopping) {
          this.operations++;
          const { command, outcome } = await this.mix.call(caller);
          const isAnswered = outcome === "read" || outcome === "written";
          if (isAnswered) this.completed++;
          cluster.count(isAnswered ? command : outcome);
          await sleep(scheduler, random.between(1, 80));
        }
      };
      work().then(() => this.running--, cluster.onViolation);
    }
  }

  stop(): void {
    this.#isStopping = true;
  }

  /** Returns the unmet condition, or "" on success. */
  async readBack(): Promise<string> {
    return (await this.mix.readBack(this.#cluster.random.pick(this.#callers))).error?.message ?? "";
  }

  async close(): Promise<void> {
    for (const { client } of this.#callers) await client.close();
  }
}
