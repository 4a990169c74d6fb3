/**
 * Two clusters on the same machines, under the same names and addresses: at any moment a machine runs the one's process, the other's, or none.
 * Whatever the order, each cluster keeps all that it acknowledged, and nobody gives up or changes sides.
 */
import { createAdmin } from "@rhea/client";
import { InvariantError, type Logger } from "@rhea/common";
import { EventQueue, createProcessTime, createRandom, createSimNet } from "@rhea/testkit";
import { createClients, type Clients } from "./clients.js";
import { createUntil } from "./progress.js";
import { createConsensusChecker } from "./consensus-checker.js";
import { createSimPd, type SimPd } from "./sim-pd.js";
import { createSimStore, type SimStore } from "./sim-store.js";
import type { WorldReport } from "./sim-world.js";
import { compareReplicas, compareWithPd, isConverged } from "./world-checks.js";

interface Cluster {
  readonly members: readonly SimPd[];
  readonly stores: readonly SimStore[];
  /** One per machine, in the same order in both clusters. */
  readonly processes: readonly (SimPd | SimStore)[];
  readonly clients: Clients;
}

const STORES = 3;
const ROUNDS = 8;
const LIMIT_MS = 60_000;

/** Runs one world of this kind to its end. Never throws for a finding: the report has it. */
export async function runTwoClusters(seed: number, logger?: Logger): Promise<WorldReport> {
  const random = createRandom(seed);
  const queue = new EventQueue();
  const net = createSimNet(queue, random);
  const violations: Error[] = [];
  const faults: Record<string, number> = {};
  const setting = { queue, random, net, logger, onViolation: (error: Error) => void violations.push(error) };
  const until = createUntil(queue, violations);
  const names = Array.from({ length: random.pick([1, 3]) }, (_, i) => `pd${i + 1}`);
  const pd = names.map((name) => `${name}:7400`);

  const createCluster = (prefix: string): Cluster => {
    const members = names.map((name, i) =>
      createSimPd({ ...setting, settings: {}, clusterId: undefined }, name, i === 0 ? [] : [`pd1:7400`]),
    );
    const raft = { tickMs: 50, electionTicks: 8, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };
    const hooks = { onLeader: () => undefined, onCommitted: () => undefined };
    const storeSetting = { ...setting, ...hooks, safety: createConsensusChecker(), pd, raft, compareMs: 500 };
    const stores = Array.from({ length: STORES }, (_, i) => createSimStore(storeSetting, `s${i + 1}`));
    const clients = createClients({ ...setting, pd, prefix, pauseMs: 100, wanted: 200 });
    return { members, stores, processes: [...members, ...stores], clients };
  };
  const clusters = [createCluster("a"), createCluster("b")] as const;
  const stopAll = (): void => {
    for (const { processes } of clusters) for (const one of processes) one.kill();
  };
  /** Only this one runs, and it is whole. */
  const runAlone = async ({ processes, stores }: Cluster): Promise<void> => {
    stopAll();
    for (const one of processes) one.start();
    await until(LIMIT_MS, "a cluster alone did not come up", () => isConverged(stores, "members"));
  };

  for (const cluster of clusters) {
    await runAlone(cluster);
    cluster.clients.start();
    await queue.runUntil(queue.nowMs + 1_000);
  }
  for (let round = 0; round < ROUNDS && violations.length === 0; round++) {
    const favourite = random.int(3);
    for (const [i, one] of clusters[0].processes.entries()) {
      const other = clusters[1].processes[i];
      const isOne = favourite === 2 ? random.chance(0.5) : favourite === 0;
      const [next, former] = isOne ? [one, other] : [other, one];
      former?.kill();
      if (random.chance(0.15)) next?.kill();
      else queue.plan(random.fraction() * 300, () => next?.start());
    }
    faults["exchange"] = (faults["exchange"] ?? 0) + 1;
    await queue.runUntil(queue.nowMs + random.between(400, 2_500));
  }
  for (const { clients } of clusters) clients.stop();
  for (const cluster of clusters) {
    const { stores, clients } = cluster;
    await runAlone(cluster);
    const { clock, scheduler, ...time } = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
    const admin = createAdmin(
      { pd, timeoutMs: 2_000 },
      { clock, scheduler, rng: random, net: net.processNet("admin", time).net },
    );
    await until(LIMIT_MS, "PD's map is not that of the stores", async () => {
      await admin.setClusterConfig({ schedulingPaused: true });
      return isConverged(stores) || compareWithPd(stores, await admin.regions(), await admin.operations());
    });
    await until(LIMIT_MS, "the last reads did not end", () => clients.readAll());
    await until(LIMIT_MS, "replicas are not compared", async () => {
      await compareReplicas(stores);
      return "";
    });
    admin.close();
    const wrong = violations.length === 0 ? clients.judge() : undefined;
    if (wrong !== undefined) violations.push(new InvariantError(wrong));
  }
  stopAll();
  for (const { clients } of clusters) await clients.close();
  const sum = (of: (clients: Clients) => number): number => of(clusters[0].clients) + of(clusters[1].clients);
  const completed = sum((clients) => clients.completed);
  return {
    seed,
    failure: violations[0]?.message,
    virtualMs: Math.round(queue.nowMs),
    events: queue.count,
    completed,
    faults,
    operations: sum(({ history }) => history.operations().length),
    trace: `${queue.count}/${net.delivered}/${completed}/${net.digest}`,
  };
}
