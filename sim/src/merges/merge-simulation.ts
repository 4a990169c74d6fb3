/**
 * A simulation in which regions merge under load, and each merge gets a fault in a chosen phase. In the end every key
 * has one owner, and nothing is frozen or left behind.
 */
import { InvariantError, RheaError } from "@rhea/common";
import { MIX_PROCEDURE } from "@rhea/linearizability";
import { compileProcedures } from "@rhea/store";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { randomKey } from "../world/clients.js";
import { MixedClients } from "../world/mixed-simulation.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { startSmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { checkRegionInvariants, compareReplicas, compareWithPd, isConverged } from "../world/invariants.js";
import { runBatchScenario } from "./batch-scenario.js";
import { MergeObserver, regionsOf, splitAt, waitFor, type MergeContext } from "./merge-context.js";
import { OwnershipChecker } from "./ownership-checker.js";
import { LOG_ENTRIES, nameOf, runScenario, SCENARIOS } from "./scenarios.js";

const RAFT = { tickMs: 25, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 4096, maxLogEntries: LOG_ENTRIES };
/** This many seeds in a row run every scenario. */
export const SEEDS_PER_ROUND = 4;
const MIN_REGIONS = 3;
/** A scenario is run again if the merge did not get to its phase; this many of them in a simulation at most. */
const EXTRA_SCENARIOS = 8;
const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS };
const BACKGROUND_FAULTS = ["loss", "slowDisk", "pause", "clockJump", "reset", "transfer", "transfer", "move"] as const;

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runMergeSimulation(seed: number): Promise<SimulationReport> {
  const sim = createSimContext(seed);
  const { random, violations, later } = sim;
  const observer = new MergeObserver();
  const small = await startSmallCluster(sim, {
    storeCount: random.pick([3, 4, 4]),
    raft: RAFT,
    procedures: () => compileProcedures([{ file: "swap.mjs", text: MIX_PROCEDURE }]),
    flags: { "sessions.idle-ms": 60_000 },
    compareMs: random.pick([0, 500]),
    onEntries: observer.onEntries,
  });
  const cluster = { ...small, observer };
  const clients = new MixedClients(cluster);
  const owners = new OwnershipChecker(cluster);
  let isChaos = true;
  const check = (): void => {
    for (const { start } of regionsOf(cluster)) owners.probe(start === "" ? "a" : start);
    owners.probe(randomKey(random));
    try {
      checkRegionInvariants(cluster.stores());
    } catch (error) {
      cluster.onViolation(RheaError.from(error));
    }
    if (isChaos) later(20, 150, check);
  };
  check();
  await runScenarios(cluster);
  clients.stop();
  await runBatchScenario(cluster, seed, seed % 2 === 0);
  isChaos = false;
  await settle(cluster, clients);
  const [problem] = clients.mix.check();
  if (problem !== undefined) violations.push(new InvariantError(`not linearizable: ${problem.witness}`));
  return cluster.end(clients);
}

async function runScenarios(cluster: MergeContext): Promise<void> {
  const { seed, random, stores, violations } = cluster;
  const scenarios = SCENARIOS.filter((_, i) => i % SEEDS_PER_ROUND === seed % SEEDS_PER_ROUND);
  for (
    let left = scenarios.length + EXTRA_SCENARIOS;
    left > 0 && scenarios.length > 0 && violations.length === 0;
    left--
  ) {
    await waitFor(cluster, 10_000, () => cluster.partitions.isClear && isConverged(stores(), "members") === "");
    for (let i = 0; i < 10 && regionsOf(cluster).length < MIN_REGIONS; i++) await splitAt(cluster, randomKey(random));
    if (random.chance(0.4)) FAULTS[random.pick(BACKGROUND_FAULTS)](cluster);
    await waitFor(cluster, random.between(50, 300), () => false);
    const regions = regionsOf(cluster);
    const at = random.int(Math.max(1, regions.length - 1));
    const [source, target] = random.chance(0.5) ? [regions[at], regions[at + 1]] : [regions[at + 1], regions[at]];
    const [scenario] = scenarios.splice(random.int(scenarios.length), 1);
    if (source && target && scenario) await runScenario(cluster, { source, target }, scenario);
    const name = scenario && nameOf(scenario);
    // This scenario counts only if the follower has learned of the merge from a snapshot, and not from its log.
    const required = name === "followerAway when committed" ? "snapshot over both" : name;
    if (scenario && cluster.counts[required ?? ""] === undefined) scenarios.push(scenario);
  }
}

async function settle(cluster: MergeContext, clients: MixedClients): Promise<void> {
  const { until, stores, admin } = cluster;
  cluster.heal();
  await until("no progress after healing", () => (clients.running > 0 ? `${clients.running} calls go on` : ""));
  await until("the last reads did not end", () => clients.readBack());
  await until("the regions did not come to rest", async () => {
    const [known, operations] = [await admin.regions({ withHealth: true }), await admin.operations()];
    const bound = known.health.find(({ mergingWith }) => mergingWith !== 0);
    if (bound !== undefined) return `region ${bound.regionId} is still merging with region ${bound.mergingWith}`;
    return isConverged(stores()) || compareWithPd(stores(), known, operations) || compareReplicas(stores());
  });
}
