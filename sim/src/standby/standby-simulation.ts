/**
 * The standby simulation: two clusters change roles under faults, while clients call both. Drills aside, they never
 * both take writes while both can read the bucket. Only a forced failover loses an acknowledged write.
 */
import { RheaError } from "@rhea/common";
import { createSimContext, type SimContext } from "../world/context.js";
import { checkRegionInvariants, compareReplicas, isConverged } from "../world/invariants.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { EXPIRING, findDifference, readPoint, readSite } from "./contents.js";
import { beginDrill, endDrill } from "./drills.js";
import { runFaults } from "./faults.js";
import { Fences } from "./fences.js";
import { startHistoryClients } from "./history-clients.js";
import { failOver, follow, switchOver } from "./role-changes.js";
import { SiteClients, fail } from "./site-clients.js";
import { startSites, untilStatus, type Sites } from "./sites.js";

export const STANDBY_SCENARIOS = ["switchover", "failover", "drill"] as const;
export type StandbyScenario = (typeof STANDBY_SCENARIOS)[number];

/** Seeds take these in turn. */
const PLANS = {
  switchover: [["switch"], ["switch", "switch"], ["revert", "switch"], ["switch"], ["switch"], ["revert"]],
  failover: [
    ["force", "switch"],
    ["force", "force"],
    ["switch", "force"],
  ],
  drill: [
    ["drill", "switch"],
    ["forceInDrill"],
    ["improvise", "switch"],
    ["drill", "revert"],
    ["improvise", "force"],
    ["switch", "drill", "force"],
  ],
} as const;
type Change = (typeof PLANS)[StandbyScenario][number][number];
const swapsRoles = (change: Change): boolean => ["switch", "force", "forceInDrill"].includes(change);
/** Shorter than the bucket requests between one site's fence and the other's opening. */
const FENCE_POLL_MS = 20;

const reversed = ([a, b]: Sites): Sites => [b, a];

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runStandbySimulation(
  seed: number,
  scenario: StandbyScenario = "switchover",
  sim: SimContext = createSimContext(seed),
): Promise<SimulationReport> {
  const sites = await startSites(sim);
  const clients = new SiteClients(sites, scenario !== "switchover");
  await runPlan(sites, clients, scenario).catch((error: unknown) => sim.onViolation(RheaError.from(error)));
  const totals = { operations: clients.operations, completed: clients.completed, close: async () => undefined };
  const [report, second] = [await sites[0].end(totals), await sites[1].end(totals)];
  return { ...report, trace: `${report.trace} ${second.trace}` };
}

async function runPlan(initial: Sites, clients: SiteClients, scenario: StandbyScenario): Promise<void> {
  const [first, second] = initial;
  const { seed, random, until, violations } = first;
  const plan: readonly Change[] = PLANS[scenario][seed % PLANS[scenario].length] ?? [];
  await until("the accounts were not opened", () =>
    clients.bank.openAccounts({ name: "checker", client: first.client }).then(() => ""),
  );
  first.agents.restart();
  clients.startCounters(first);
  clients.startWriters(first);
  await follow(initial);
  // Before it has joined, the second cluster is an ordinary one, which would accept writes.
  clients.startCounters(second);
  clients.startWriters(second);
  watchFences(initial, clients);
  const final = plan.filter(swapsRoles).length % 2 === 0 ? initial : reversed(initial);
  const checkHistories = scenario === "switchover" ? startHistoryClients(final) : undefined;
  let sites = initial;
  for (const change of plan) {
    await runFaults(sites, random.pick([0, 500, 1_000]));
    if (violations.length > 0) return;
    await makeChange(change, sites, clients);
    if (swapsRoles(change)) sites = reversed(sites);
  }
  await settle(sites, clients);
  if (checkHistories !== undefined) {
    const [primary] = sites;
    await checkHistories();
    await until("the bank was not read", () =>
      clients.bank.readBack({ name: "checker", client: primary.client }).then(() => ""),
    );
    fail(primary, clients.bank.check());
  }
  await checkData(sites, clients);
}

async function makeChange(change: Change, sites: Sites, clients: SiteClients): Promise<void> {
  if (change === "switch" || change === "revert") return switchOver(sites, change === "revert");
  if (change !== "force") await beginDrill(sites, clients, change === "improvise");
  if (change === "drill" || change === "improvise") return endDrill(sites, clients);
  await failOver(sites, clients);
  await follow(reversed(sites));
}

function watchFences(sites: Sites, clients: SiteClients): void {
  const [first] = sites;
  const fences = sites.map((site) => new Fences(site));
  const poll = (): void => {
    for (const { ports } of sites) for (const port of ports) port.closeIfDead();
    const openKeys = fences.map((each) => each.findOpenKey());
    if (!openKeys.includes(undefined) && !sites.some((site) => clients.timelineOf(site).mayOverlap))
      fail(first, `both clusters take writes, at the keys ${JSON.stringify(openKeys)}`);
    first.queue.plan(FENCE_POLL_MS, poll);
  };
  poll();
}

/** Ends the faults, and then the clients. The first site must serve, and the second follow. */
async function settle(sites: Sites, clients: SiteClients): Promise<void> {
  const [primary, standby] = sites;
  for (const { agents, heal } of sites) {
    agents.aim(0);
    heal();
  }
  await untilStatus(standby, "Standby", "Following");
  await untilStatus(primary, "Primary", "Serving");
  await primary.until("the primary did not issue every counter", () => clients.counterNotFrom(primary));
  clients.stop();
}

async function checkData(sites: Sites, clients: SiteClients): Promise<void> {
  const [primary] = sites;
  const { until, admin, client, repository, clusterId } = primary;
  const { keys, keyspaces } = clients.timelineOf(primary);
  await until(
    "keys did not expire",
    async () =>
      (await client.scan({ start: "a", end: "z" })).find(({ key }) => key.includes(EXPIRING))?.key.toString() ?? "",
  );
  const served = await readSite(primary);
  fail(primary, keys.check(served) ?? clients.bank.checkSnapshot(served));
  await until("the keyspaces are not those acknowledged", async () => {
    const all = await Promise.all((await admin.keyspaces.names()).map((name) => admin.keyspaces.describe(name)));
    return keyspaces.check(new Set(all.map((each) => each?.name))) ?? "";
  });
  await until("a default restore does not give the primary's data", async () => {
    const point = await readPoint(repository, {});
    return point.clusterId === clusterId ? (findDifference(point.contents, served) ?? "") : `it takes ${point.id}`;
  });
  for (const { agents } of sites) agents.stop();
  for (const { stores } of sites) {
    checkRegionInvariants(stores());
    await until("the replicas did not converge", async () => isConverged(stores()) || compareReplicas(stores()));
  }
}
