/**
 * Two clusters on the same machines, under the same names and addresses: at any moment a machine runs the one's
 * process, the other's, or none. Whatever the order, each cluster keeps all that it acknowledged, and no process exits
 * permanently or joins the other cluster.
 */
import { InvariantError } from "@rhea/common";
import { Clients, createSimAdmin } from "./clients.js";
import { ConsensusChecker } from "./consensus-checker.js";
import { createUntil } from "./progress.js";
import { SimPd } from "./sim-pd.js";
import { SimStore } from "./sim-store.js";
import type { SimulationReport } from "./store-simulation.js";
import { createSimContext, outcomeOf, type SimContext } from "./context.js";
import { compareReplicas, compareWithPd, isConverged } from "./invariants.js";

interface Cluster {
  readonly pd: readonly string[];
  readonly stores: readonly SimStore[];
  /** One per machine, in the same order in both clusters. */
  readonly processes: readonly (SimPd | SimStore)[];
  readonly clients: Clients;
}

const STORES = 3;
const ROUNDS = 8;
const LIMIT_MS = 60_000;

/** Runs one simulation of this kind to its end. A violation is returned in the report, not thrown. */
export async function runTwoClusters(seed: number): Promise<SimulationReport> {
  const sim = createSimContext(seed);
  const { queue, random, violations } = sim;
  const until = createUntil(queue, violations);
  const memberCount = random.pick([1, 3]);
  const [a, b] = [createCluster(sim, "a", memberCount), createCluster(sim, "b", memberCount)];
  const stopAll = (): void => {
    for (const one of [...a.processes, ...b.processes]) one.kill();
  };
  /** Only this one runs, and it is healthy. */
  const runAlone = async ({ processes, stores }: Cluster): Promise<void> => {
    stopAll();
    for (const one of processes) one.start();
    await until(LIMIT_MS, "a cluster alone did not come up", () => isConverged(stores, "members"));
  };

  for (const cluster of [a, b]) {
    await runAlone(cluster);
    cluster.clients.start();
    await queue.runUntil(queue.nowMs + 1_000);
  }
  for (let round = 0; round < ROUNDS && violations.length === 0; round++) {
    exchange(sim, a, b);
    await queue.runUntil(queue.nowMs + random.between(400, 2_500));
  }
  for (const { clients } of [a, b]) clients.stop();
  for (const cluster of [a, b]) {
    const { pd, stores, clients } = cluster;
    await runAlone(cluster);
    const admin = createSimAdmin(sim, pd);
    await until(LIMIT_MS, "PD's map is not that of the stores", async () => {
      await admin.setClusterConfig({ schedulingPaused: true });
      return isConverged(stores) || compareWithPd(stores, await admin.regions(), await admin.operations());
    });
    await until(LIMIT_MS, "the last reads did not end", () => clients.readAll());
    await until(LIMIT_MS, "replicas are not compared", () => compareReplicas(stores));
    admin.close();
    const problem = violations.length === 0 ? clients.check() : undefined;
    if (problem !== undefined) violations.push(new InvariantError(problem));
  }
  stopAll();
  for (const { clients } of [a, b]) await clients.close();
  const operations = a.clients.operations + b.clients.operations;
  const completed = a.clients.completed + b.clients.completed;
  return { ...outcomeOf(sim, { operations, completed }), faults: sim.counts };
}

function createCluster(sim: SimContext, prefix: string, memberCount: number): Cluster {
  const pdSetting = { ...sim, settings: {}, clusterId: undefined };
  const members = Array.from({ length: memberCount }, (_, i) => new SimPd(pdSetting, i + 1));
  const pd = members.map(({ address }) => address);
  const raft = { tickMs: 50, electionTicks: 8, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };
  const storeSetting = { ...sim, safety: new ConsensusChecker(), pd, raft, compareMs: 500 };
  const stores = Array.from({ length: STORES }, (_, i) => new SimStore(storeSetting, `s${i + 1}`));
  const clients = new Clients({ ...sim, pd, prefix, pauseMs: 100, wanted: 200 });
  return { pd, stores, processes: [...members, ...stores], clients };
}

/** Decides again whose process each machine runs: mostly those of one cluster, or any. */
function exchange({ queue, random, count }: SimContext, a: Cluster, b: Cluster): void {
  const favourite = random.pick([a, b, "any"]);
  for (const [i, ofA] of a.processes.entries()) {
    const ofB = b.processes[i];
    const isA = favourite === "any" ? random.chance(0.5) : favourite === a;
    const [next, former] = isA ? [ofA, ofB] : [ofB, ofA];
    former?.kill();
    if (random.chance(0.15)) next?.kill();
    else queue.plan(random.fraction() * 300, () => next?.start());
  }
  count("exchange");
}
