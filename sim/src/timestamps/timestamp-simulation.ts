/**
 * A simulation in which clients take timestamps while PD's leaders die, pause and are cut off, and wall clocks jump.
 * Then PD, an hour ahead of every clock, loses its metadata or gets an old copy of it. Timestamps must rise throughout.
 */
import type { Admin } from "@rhea/client";
import { createSimAdmin } from "../world/clients.js";
import { ConsensusChecker } from "../world/consensus-checker.js";
import { createUntil } from "../world/progress.js";
import { SimPd } from "../world/sim-pd.js";
import { SimStore } from "../world/sim-store.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { createSimContext, outcomeOf, type SimContext } from "../world/context.js";
import { TimestampClients } from "./timestamp-clients.js";

const CHAOS_MS = 20_000;
const LIMIT_MS = 60_000;
const RAFT = { tickMs: 50, electionTicks: 5, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };

interface Simulation extends SimContext {
  readonly members: readonly SimPd[];
  readonly stores: readonly SimStore[];
  readonly admin: Admin;
  readonly timestampClients: TimestampClients;
  readonly until: (what: string, missing: () => string | Promise<string>) => Promise<void>;
}

const FAULTS: Record<string, (sim: Simulation, leader: SimPd) => void> = {
  kill(_world, leader) {
    leader.kill();
    leader.startLater(10, 2_000);
  },
  crashAll({ members }) {
    for (const member of members) {
      member.crash();
      member.startLater(10, 500);
    }
  },
  pause: ({ random }, leader) => leader.pause(random.between(300, 7_000)),
  // Clients still reach it.
  cutOff({ members, partitions, later }, leader) {
    const others = members.filter((member) => member !== leader);
    const there = others.map(({ node }): [string, string] => [leader.node, node]);
    later(300, 3_000, partitions.block([...there, ...there.map(([from, to]): [string, string] => [to, from])]));
  },
  transfer({ admin, members, random }) {
    admin.transferPdLeader(random.pick(members).node).catch(() => undefined); // it may be down, or lead already
  },
  clockBack: ({ random }, leader) => leader.jumpWall(-random.between(1, 600_000)),
  clockAhead: ({ random }, leader) => leader.jumpWall(random.between(1, 600_000)),
};

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runTimestampSimulation(seed: number): Promise<SimulationReport> {
  const sim = await startSimulation(createSimContext(seed));
  const { queue, random, members, stores, timestampClients, violations } = sim;
  const restores = members.map(({ disk }) => disk.image());
  timestampClients.start();
  const endMs = queue.nowMs + CHAOS_MS;
  while (queue.nowMs < endMs && violations.length === 0) {
    await queue.runUntil(queue.nowMs + random.between(200, 2_000));
    const name = random.pick(Object.keys(FAULTS));
    FAULTS[name]?.(sim, await leaderOf(sim));
    sim.count(name);
  }
  sim.partitions.healAll();
  await untilServed(sim, "after healing");
  await loseMetadata(sim, seed % 2 === 0 ? restores : undefined);
  timestampClients.checkDistinct();
  const report = { ...outcomeOf(sim, timestampClients), faults: { ...sim.counts } };
  await timestampClients.close();
  sim.admin.close();
  for (const one of [...stores, ...members]) one.kill();
  return report;
}

async function startSimulation(context: SimContext): Promise<Simulation> {
  const members = [1, 2, 3].map((ordinal) => new SimPd({ ...context, settings: {}, clusterId: 1 }, ordinal));
  const pd = members.map(({ address }) => address);
  const setting = { ...context, safety: new ConsensusChecker(), pd, raft: RAFT, procedures: () => [], compareMs: 0 };
  const stores = [new SimStore(setting, "s1")];
  const until = createUntil(context.queue, context.violations).bind(undefined, LIMIT_MS);
  const sim = {
    ...context,
    members,
    stores,
    until,
    admin: createSimAdmin(context, pd),
    timestampClients: new TimestampClients(context, pd),
  };
  for (const one of [...members, ...stores]) one.start();
  await untilHealthy(sim);
  return sim;
}

/** Returns PD's leader, or a random member if none is reported within 100 ms. */
async function leaderOf({ admin, members, queue, random }: Simulation): Promise<SimPd> {
  let leader: SimPd | undefined;
  admin.members({ timeoutMs: 100 }).then(
    (list) => (leader = members.find(({ node }) => node === list.find(({ isLeader }) => isLeader)?.name)),
    () => undefined,
  );
  await queue.runUntil(queue.nowMs + 100);
  return leader ?? random.pick(members);
}

function untilHealthy(sim: Simulation): Promise<void> {
  return sim.until("PD has no three voters and a store", async () => {
    const voters = (await sim.admin.members()).filter(({ isVoter, isHealthy }) => isVoter && isHealthy);
    const { bootstrapped } = await sim.admin.clusterInfo();
    const hasStore = (await sim.admin.stores()).some(({ connected }) => connected);
    return voters.length === 3 && bootstrapped && hasStore ? "" : `${voters.length} voters`;
  });
}

function untilServed({ until, timestampClients }: Simulation, when: string): Promise<void> {
  const wanted = timestampClients.completed + 50;
  return until(`no timestamps ${when}`, () => (timestampClients.completed < wanted ? "clients wait" : ""));
}

/**
 * Stops the whole cluster, and restarts PD from the images in `restores`, or else with empty disks. The restart also
 * undoes the clock jump, so only the store's copy of PD's upper bound on timestamps can keep them rising. The store
 * therefore gets time to persist that bound before the stop.
 */
async function loseMetadata(sim: Simulation, restores: readonly (() => void)[] | undefined): Promise<void> {
  const { queue, members, stores, timestampClients, admin, until } = sim;
  await queue.runUntil(queue.nowMs + 8_000); // the longest pause is over
  await untilHealthy(sim);
  for (const member of members) member.jumpWall(3_600_000);
  await untilServed(sim, "after the clocks have jumped");
  timestampClients.stop();
  await until("calls do not end", () =>
    timestampClients.running > 0 ? `${timestampClients.running} callers wait` : "",
  );
  await queue.runUntil(queue.nowMs + 1_000);
  for (const one of [...members, ...stores]) one.crash();
  if (restores === undefined) for (const { disk } of members) disk.wipe();
  else for (const restore of restores) restore();
  sim.count(restores === undefined ? "recordsLost" : "oldCopy");
  for (const member of members) member.start();
  for (const store of stores) store.startLater(1_000, 2_500);
  timestampClients.start();
  await until("PD does not get its records back", async () => {
    const { loss, bootstrapped } = await admin.clusterInfo();
    if (loss?.rebuiltAt !== 0) return bootstrapped ? "" : "it is empty";
    const { survey } = await admin.rebuildRecords({ preview: true });
    // A store that has restarted leads nothing until PD has spoken.
    if (survey?.stores.some(({ heard }) => heard) === true)
      await admin.rebuildRecords({ preview: false, incomplete: true });
    return "they are lost";
  });
  await untilServed(sim, "after the loss of PD's records");
  timestampClients.stop();
}
