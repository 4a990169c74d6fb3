/** A simulation in which regions merge under load, and each merge is hit at a chosen moment. In the end every key has one owner, and nothing is frozen or left behind. */
import { InvariantError, RheaError } from "@rhea/common";
import { MIX_PROCEDURE } from "@rhea/history";
import { compileProcedures } from "@rhea/store";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { drawKey } from "../world/clients.js";
import { MixedClients } from "../world/mixed-world.js";
import type { WorldReport } from "../world/sim-world.js";
import { startSmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { checkWorld, compareReplicas, compareWithPd, isConverged } from "../world/world-checks.js";
import { playList } from "./list-scenario.js";
import { Moments, regionsOf, splitAt, waitFor, type MergeContext } from "./merge-context.js";
import { Owners } from "./owners.js";
import { LOG_ENTRIES, nameOf, play, SCENARIOS } from "./scenarios.js";

const RAFT = { tickMs: 25, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 4096, maxLogEntries: LOG_ENTRIES };
/** This many seeds in a row play every scenario. */
export const SEEDS_PER_ROUND = 4;
const LEAST_REGIONS = 3;
/** A scenario is played again if the merge did not get to its moment; this many of them in a simulation at most. */
const EXTRA_SCENARIOS = 8;
const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS };
const BESIDE = ["loss", "slowDisk", "pause", "clockJump", "reset", "transfer", "transfer", "move"] as const;

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runMergeWorld(seed: number): Promise<WorldReport> {
  const sim = createSimContext(seed);
  const { random, violations, later } = sim;
  const moments = new Moments();
  const small = await startSmallCluster(sim, {
    storeCount: random.pick([3, 4, 4]),
    raft: RAFT,
    procedures: () => compileProcedures([{ file: "swap.mjs", text: MIX_PROCEDURE }]),
    flags: { "sessions.idle-ms": 60_000 },
    compareMs: random.pick([0, 500]),
    onEntries: moments.onEntries,
  });
  const site = { ...small, moments };
  const clients = new MixedClients(site);
  const owners = new Owners(site);
  let isChaos = true;
  const look = (): void => {
    for (const { start } of regionsOf(site)) owners.probe(start === "" ? "a" : start);
    owners.probe(drawKey(random));
    try {
      checkWorld(site.stores());
    } catch (error) {
      site.onViolation(RheaError.from(error));
    }
    if (isChaos) later(20, 150, look);
  };
  look();
  await playScenarios(site);
  clients.stop();
  await playList(site, seed, seed % 2 === 0);
  isChaos = false;
  await settle(site, clients);
  const [wrong] = clients.mix.judge();
  if (wrong !== undefined) violations.push(new InvariantError(`not linearizable: ${wrong.witness}`));
  return site.end(clients);
}

async function playScenarios(site: MergeContext): Promise<void> {
  const { seed, random, stores, violations } = site;
  const scenarios = SCENARIOS.filter((_, i) => i % SEEDS_PER_ROUND === seed % SEEDS_PER_ROUND);
  for (
    let left = scenarios.length + EXTRA_SCENARIOS;
    left > 0 && scenarios.length > 0 && violations.length === 0;
    left--
  ) {
    await waitFor(site, 10_000, () => site.partitions.isClear && isConverged(stores(), "members") === "");
    for (let i = 0; i < 10 && regionsOf(site).length < LEAST_REGIONS; i++) await splitAt(site, drawKey(random));
    if (random.chance(0.4)) FAULTS[random.pick(BESIDE)](site);
    await waitFor(site, random.between(50, 300), () => false);
    const regions = regionsOf(site);
    const at = random.int(Math.max(1, regions.length - 1));
    const [source, target] = random.chance(0.5) ? [regions[at], regions[at + 1]] : [regions[at + 1], regions[at]];
    const [scenario] = scenarios.splice(random.int(scenarios.length), 1);
    if (source && target && scenario) await play(site, { source, target }, scenario);
    const name = scenario && nameOf(scenario);
    const owed = name === "followerAway when committed" ? "snapshot over both" : name;
    if (scenario && site.counts[owed ?? ""] === undefined) scenarios.push(scenario);
  }
}

async function settle(site: MergeContext, clients: MixedClients): Promise<void> {
  const { until, stores, admin } = site;
  site.heal();
  await until("no progress after healing", () => (clients.running > 0 ? `${clients.running} calls go on` : ""));
  await until("the last reads did not end", () => clients.readBack());
  await until("the regions did not come to rest", async () => {
    const [known, operations] = [await admin.regions({ withHealth: true }), await admin.operations()];
    const bound = known.health.find(({ mergingWith }) => mergingWith !== 0);
    if (bound !== undefined) return `region ${bound.regionId} is still merging with region ${bound.mergingWith}`;
    return (
      isConverged(stores()) || compareWithPd(stores(), known, operations) || compareReplicas(stores()).then(() => "")
    );
  });
}
