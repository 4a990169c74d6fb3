/**
 * A simulation in which etcd's clients use keyspaces beside ordinary ones. First leaders and replicas move and stores
 * restart gracefully, which must fail no write. Then everything goes wrong. Then all heals, and the clients' history is
 * checked.
 */
import { InvariantError, RheaError } from "@rhea/common";
import type { Replica } from "@rhea/etcd";
import { keyspaceAt } from "@rhea/proto";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { Clients } from "../world/clients.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { WHOLE_CLUSTER_FAULTS } from "../world/cluster-faults.js";
import { createSimContext } from "../world/context.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { checkRegionInvariants, compareReplicas, isConverged, keyspaceRows } from "../world/invariants.js";
import { EtcdClients } from "./etcd-clients.js";
import { KEYSPACE_FAULTS, injectMidApply, restartGracefully } from "./faults.js";
import { checkKeyspace } from "./checker.js";
import { startKeyspaceCluster, type KeyspaceCluster } from "./keyspace-cluster.js";
import { runLongPartition } from "./long-partition.js";
import { NativeClient } from "./native-client.js";
import { deleteKeyspace, runRecreation } from "./recreation.js";
import { Watcher } from "./watchers.js";

/** `sliced`: the stores' clocks advance while they work, so an entry is applied over several time slices. */
export const APPLY_MODES = ["instant", "sliced"] as const;

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, ...WHOLE_CLUSTER_FAULTS, ...KEYSPACE_FAULTS };
const WEIGHTED_FAULTS = [
  ...["crash", "kill", "powerFailure", "orderlyRestart", "pause", "cutLeader", "cutLeader", "cutFollower", "oneWay"],
  ...["reset", "loss", "slowDisk", "clockJump", "pdDown", "transfer", "transfer", "move", "move", "move", "split"],
  ...["merge", "strayMerge", "strayMerge", "straySplit", "straySplit", "compare", "compare"],
] as const;
const CHAOS_MS = 7_000;
const GRACEFUL_ROUNDS = 2;
const CHECK_INTERVAL_MS = 150;

interface Workloads {
  readonly callers: readonly EtcdClients[];
  readonly watchers: readonly Watcher[];
  readonly clients: Clients;
  readonly nativeClient: NativeClient;
}

/** Runs one seed. A violation is returned in the report, not thrown. Default for `applyMode`: by the seed. */
export async function runKeyspaceSimulation(
  seed: number,
  applyMode = APPLY_MODES[seed % 2],
): Promise<SimulationReport> {
  const sim = createSimContext(seed);
  const cluster = await startKeyspaceCluster(sim, applyMode === "sliced" ? sim.random.pick([0.03, 0.1]) : 0);
  const { queue, histories, admin, violations } = cluster;
  const creations = histories.map(async (history) => {
    const { id, revision } = await admin.keyspaces.create(history.name, {}, { timeoutMs: 20_000 });
    history.observe(id, revision, queue.nowMs);
  });
  await runToCompletion(cluster, "the keyspaces were not created", Promise.all(creations));
  const workloads: Workloads = {
    callers: histories.map((history) => new EtcdClients(cluster, history)),
    watchers: histories.flatMap((history) =>
      [true, false, false].map((isFirst) => new Watcher(cluster, history, isFirst)),
    ),
    clients: new Clients({ ...cluster, clientCount: 2, pauseMs: 150, wanted: Infinity }),
    nativeClient: new NativeClient(cluster),
  };
  workloads.clients.start();
  checkPeriodically(cluster);
  await runGracefulPhase(cluster);
  await runChaosPhase(cluster, workloads);
  await healAndConverge(cluster, workloads);
  const problem = violations.length > 0 ? [] : [workloads.clients.check(), ...histories.map(checkKeyspace)];
  for (const violation of problem) if (violation !== undefined) violations.push(new InvariantError(violation));
  if (violations.length === 0) await runLongPartition(cluster);
  await deleteOne(cluster);
  const sum = (of: "operations" | "completed") => workloads.callers.reduce((all, callers) => all + callers[of], 0);
  const close = async (): Promise<void> => {
    for (const watcher of workloads.watchers) watcher.close();
    for (const one of [workloads.clients, workloads.nativeClient]) await one.close();
  };
  return cluster.end({ operations: sum("operations"), completed: sum("completed"), close });
}

/** Advances virtual time until the work has ended. */
function runToCompletion({ until, onViolation }: KeyspaceCluster, what: string, work: Promise<unknown>): Promise<void> {
  let missing = "it goes on";
  work.then(() => (missing = ""), onViolation);
  return until(what, () => missing);
}

/**
 * Nothing here damages a disk, so no replica of a keyspace may fail: PD would replace it, and no client would notice.
 */
function checkPeriodically(cluster: KeyspaceCluster): void {
  const { stores, ports, histories, later, count, onViolation } = cluster;
  const known = new Map<string, Replica>();
  const check = (): void => {
    for (const port of ports) port.closeIfDead();
    for (const { node, incarnation, engine } of stores()) {
      for (const { fault, descriptor } of engine?.internals() ?? [])
        if (fault && keyspaceAt(descriptor.start, descriptor.end)) onViolation(fault);
      for (const { name } of histories) {
        const replica = engine?.keyspaces.all.replicaOf(name);
        const peer = `${node}/${incarnation}/${engine?.region(replica?.group.regionId ?? 0)?.peerId ?? 0}`;
        if (replica === undefined) continue;
        if ((known.get(peer) ?? replica) !== replica) count("snapshotOverReplica");
        known.set(peer, replica);
      }
    }
    try {
      checkRegionInvariants(stores());
    } catch (error) {
      onViolation(RheaError.from(error));
    }
    later(CHECK_INTERVAL_MS, CHECK_INTERVAL_MS, check);
  };
  check();
}

async function runGracefulPhase(cluster: KeyspaceCluster): Promise<void> {
  const { queue, random, stores, until } = cluster;
  for (let round = 0; round < GRACEFUL_ROUNDS; round++) {
    await until("the cluster is not whole", () => isConverged(stores(), "members"));
    KEYSPACE_FAULTS.move(cluster);
    for (let i = 0; i < 3; i++) {
      KEYSPACE_FAULTS.transfer(cluster);
      await queue.runUntil(queue.nowMs + random.between(20, 200));
    }
    await until("the cluster is not whole", () => isConverged(stores(), "members"));
    await runToCompletion(cluster, "a store did not stop", restartGracefully(cluster));
  }
  await until("the cluster is not whole", () => isConverged(stores(), "members"));
}

async function runChaosPhase(cluster: KeyspaceCluster, { nativeClient }: Workloads): Promise<void> {
  const { queue, random, stores, histories, violations, later } = cluster;
  cluster.phase = "chaos";
  const recreations = histories
    .filter(({ isRecreated }) => isRecreated)
    .map((history) => new Promise((resolve) => later(0, CHAOS_MS / 2, () => resolve(runRecreation(cluster, history)))));
  const recreated = Promise.all(recreations).catch(cluster.onViolation);
  let isArmed = false;
  const pollMidApply = (): void => {
    if (!isArmed) return;
    const store = stores().find(({ engine }) =>
      histories.some(({ name }) => engine?.keyspaces.all.replicaOf(name)?.isApplying === true),
    );
    if (store === undefined || !random.chance(0.1)) return;
    isArmed = false;
    injectMidApply(cluster, store);
  };
  for (const endMs = queue.nowMs + CHAOS_MS; queue.nowMs < endMs && violations.length === 0;) {
    isArmed = random.chance(0.3);
    await queue.runUntil(queue.nowMs + random.between(50, 600), pollMidApply);
    FAULTS[random.pick(WEIGHTED_FAULTS)](cluster);
    if (random.chance(0.15)) nativeClient.putAndDeleteRange();
  }
  cluster.heal();
  await runToCompletion(cluster, "a keyspace was not created again", recreated);
}

async function healAndConverge(
  cluster: KeyspaceCluster,
  { callers, watchers, clients, nativeClient }: Workloads,
): Promise<void> {
  const { until, stores, histories, admin } = cluster;
  const firstOf = async (all: readonly Promise<string>[]) => (await Promise.all(all)).find(Boolean) ?? "";
  cluster.heal();
  cluster.phase = "healed";
  clients.stop();
  await until("calls did not end", () => ([clients, ...callers].some(({ running }) => running > 0) ? "some" : ""));
  await until("native calls fail", () => firstOf([clients.readAll(), nativeClient.finish()]));
  await until("leases did not end", () =>
    firstOf(histories.map(async ({ name }) => ((await admin.keyspaces.describe(name))?.leases === 0 ? "" : name))),
  );
  await until("the last reads did not end", () => firstOf(callers.map((one) => one.readAll())));
  await until("watchers did not catch up", () => watchers.map(({ missing }) => missing).find(Boolean) ?? "");
  await until("the replicas did not converge", async () => isConverged(stores()) || compareReplicas(stores()));
}

/** Its rows must go from every store, also from those that have removed a replica. */
async function deleteOne(cluster: KeyspaceCluster): Promise<void> {
  const history = cluster.random.pick(cluster.histories);
  if (cluster.violations.length > 0) return;
  await runToCompletion(cluster, "a keyspace was not deleted", deleteKeyspace(cluster, history));
  await cluster.until("a deleted keyspace's rows did not go", async () => {
    for (const store of cluster.stores()) {
      const { length } = await keyspaceRows(store, history.name);
      if (length > 0) return `${store.node} has ${length} of ${history.name}`;
    }
    return "";
  });
}
