/** What an administrator does to the two manifests, under faults, and what must then hold. */
import { PrimaryCheck } from "@rhea/proto";
import { findDifference, readPoint, readSite } from "./contents.js";
import { runFaults } from "./faults.js";
import { Timeline, fail, type SiteClients } from "./site-clients.js";
import { untilStatus, type Site, type Sites } from "./sites.js";

/** After this long the faults end, and the change must finish. */
const FAULTS_MS = 3_000;
/** A `failureRatio` at which no request reaches the bucket. */
const CUT_OFF = 2;

export async function reach(sites: Sites | readonly [Site], site: Site, role: string, reason: string): Promise<void> {
  const isDone = (): boolean => site.agents.status?.role === role && site.agents.status.reason === reason;
  await runFaults(sites, FAULTS_MS, isDone);
  if (!isDone()) await untilStatus(site, role, reason);
}

function edit({ agents, logger }: Site, isStandby: boolean, failoverFromEpoch?: number): void {
  logger.log("info", "edit", { isStandby, failoverFromEpoch });
  agents.restart({ isStandby, failoverFromEpoch });
}

/** An agent that has just been hit by a fault has no status yet. */
export async function readEpoch({ agents, until }: Site): Promise<number | undefined> {
  if (agents.status?.epoch === undefined)
    await until("the agent reports no epoch", () => (agents.status?.epoch === undefined ? "no status" : ""));
  return agents.status?.epoch;
}

/** Makes the second site follow the first. */
export async function follow(sites: Sites): Promise<void> {
  const [, standby] = sites;
  standby.agents.aim(standby.random.int(2));
  edit(standby, true);
  await reach(sites, standby, "Standby", "Following");
}

async function editBoth(sites: Sites, primary: Site): Promise<void> {
  const { random, count } = primary;
  const [first, second] = random.chance(0.5) ? sites : [sites[1], sites[0]];
  count(first === primary ? "successorEditedFirst" : "primaryEditedFirst");
  edit(first, first !== primary);
  await runFaults(sites, random.pick([0, 300, 800]));
  edit(second, second !== primary);
}

/** Switches over to the second site. With `isReverted`, both edits are taken back at a random moment. */
export async function switchOver(sites: Sites, isReverted: boolean): Promise<void> {
  const [from, to] = sites;
  const { random, count } = from;
  for (const { agents } of sites) agents.aim(random.between(1, 2));
  await editBoth(sites, to);
  if (isReverted) {
    const [site, role] = random.pick([
      [from, "Primary"],
      [from, "Demoting"],
      [from, "Demoting"],
      [from, "Standby"],
      [to, "Promoting"],
    ] as const);
    await runFaults(sites, FAULTS_MS, () => site.agents.status?.role === role);
    await runFaults(sites, random.pick([0, random.int(600)]));
    count(`revertedWhile${from.agents.status?.role ?? "Starting"}`);
    await editBoth(sites, from);
  }
  await reach(sites, isReverted ? from : to, "Primary", "Serving");
  if (!isReverted) count("switchover");
}

/** Returns the function that brings the site back. */
function loseSite(site: Site, timeline: Timeline): () => void {
  const { agents, random, count } = site;
  const how = random.pick(["primaryDown", "primaryCutOff", "primaryAlive"] as const);
  count(how);
  site.logger.log("info", how);
  if (how === "primaryAlive") {
    agents.aim(0);
    site.heal();
    return () => undefined;
  }
  agents.aim(random.between(1, 3));
  timeline.mayOverlap = true;
  if (how === "primaryCutOff") {
    agents.failureRatio += CUT_OFF;
    return () => (agents.failureRatio -= CUT_OFF);
  }
  const processes = [...site.members, ...site.stores()];
  agents.stop();
  for (const each of processes) each.crash();
  return () => {
    timeline.hasReturned = true;
    for (const each of processes) each.start();
    site.later(0, 2_000, () => agents.restart());
  };
}

/** Forces a failover to the second site, which must be following or in a drill. The first ends up fenced. */
export async function failOver(sites: Sites, clients: SiteClients): Promise<void> {
  const [from, to] = sites;
  const { random, repository, violations, count } = from;
  if (to.agents.flags.isDrill !== true) await untilStatus(to, "Standby", "Following");
  await from.until("the primary did not notice its standby", () =>
    from.stores().every(({ engine }) => engine?.restoreGate.primaryCheck === PrimaryCheck.CHECK_PASSED)
      ? ""
      : "a store does not know",
  );
  const epoch = await readEpoch(to);
  const diverged = clients.timelineOf(from);
  const bringBack = loseSite(from, diverged);
  // Its keys must stay as they are until they have been compared with the point.
  clients.stopWriters(to);
  await runFaults([to], random.between(50, 600));
  diverged.isSuperseded = true;
  to.agents.aim(random.between(1, 3));
  edit(to, false, epoch);
  // Until then, a drill may still be open.
  if (clients.timelineOf(to).isDrill)
    await to.until("the drill did not end", () =>
      ["Promoting", "Primary"].includes(to.agents.status?.role ?? "")
        ? ""
        : JSON.stringify(to.agents.status ?? "no status"),
    );
  clients.setTimeline(to, new Timeline());
  await reach([to], to, "Primary", "Serving");
  const promotedFrom = to.agents.status?.promotedFromPoint ?? "none";
  const served = await readSite(to);
  if (violations.length > 0) return;
  const point = await readPoint(repository, { id: promotedFrom });
  const problem = findDifference(served, point.contents) ?? clients.bank.checkSnapshot(served);
  fail(to, problem && `after a failover from point ${point.id}, ${problem}`);
  clients.startWriters(to);
  count("failover");

  bringBack();
  const isArchived = (): boolean =>
    from.agents.status?.divergedPoint !== undefined && from.agents.status.role === "Fenced";
  await runFaults(sites, FAULTS_MS, isArchived);
  await from.until("the old primary was not fenced and archived", () =>
    isArchived() ? "" : JSON.stringify(from.agents.status ?? "no status"),
  );
  if (violations.length > 0) return;
  const { id, contents } = await readPoint(repository, { id: from.agents.status?.divergedPoint });
  const loss = diverged.keys.check(contents) ?? clients.bank.checkSnapshot(contents);
  fail(from, loss && `in the diverged point ${id}, ${loss}`);
  if (diverged.keys.check(served) !== undefined) count("divergedWrites");
  clients.stopWriters(from);
  clients.setTimeline(from, clients.timelineOf(to));
  clients.startWriters(from);
}
