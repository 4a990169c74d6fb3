/**
 * The transaction simulation: list appends and bank transfers run while regions split, merge and move, and stores, links and clients fail. The history
 * must be strictly serializable, no intent or transaction record may outlive the faults, and no backup may hold half a transaction.
 */
import { materializePoint, listPoints, resolvePoint, type Repository } from "@rhea/backup";
import { InvariantError } from "@rhea/common";
import { TRANSACTION_PROCEDURE, type TransactionWorkload } from "@rhea/history";
import { compileProcedures } from "@rhea/store";
import { Agents } from "../backups/agents.js";
import { CutFaults } from "../backups/cut-faults.js";
import { regionsOf, splitAt } from "../merges/merge-context.js";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { createSimContext } from "../world/context.js";
import { restartAll } from "../world/sim-cluster.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { compareReplicas, isConverged } from "../world/invariants.js";
import { TransactionClients } from "./clients.js";
import { StepFaults } from "./step-faults.js";

/** The log is short, so that intents are also sent in snapshots. */
const RAFT = { tickMs: 50, electionTicks: 5, heartbeatTicks: 2, maxMessageBytes: 1 << 16, maxLogEntries: 32 };
const CHAOS_MS = 2_500;
const BACKUP_INTERVAL_MS = 900;
/** The workload continues after the faults until this many more transactions have committed across regions. */
const COMMITS_AFTER_HEALING = 5;
/** Engine key prefixes (docs/internals/formats.md). */
const NAMESPACE = { values: "d", intents: "t", records: "x" };
const FAULTS = { ...STORE_FAULTS, restartAll };
const CLUSTER_FAULTS = [
  "crash",
  "kill",
  "partition",
  "oneWay",
  "pause",
  "loss",
  "reset",
  "clockJump",
  "restartAll",
] as const;

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runTransactionSimulation(seed: number): Promise<SimulationReport> {
  const steps = new StepFaults();
  const procedures = compileProcedures([{ file: "update.mjs", text: TRANSACTION_PROCEDURE }]);
  const cluster = await startSmallCluster(createSimContext(seed), {
    storeCount: 4,
    raft: RAFT,
    flags: { "sessions.idle-ms": seed % 5 === 0 ? 2_000 : 120_000 },
    procedures: () => procedures,
    overrides: (store, { env }) => ({ env: steps.wrap(store, env) }),
  });
  const { queue, random, violations, until } = cluster;
  const clients = new TransactionClients(cluster);
  const { workload, auditor } = clients;
  await until("the accounts were not opened", () => workload.openAccounts(auditor).then(() => ""));
  for (const key of ["k07", "k16"]) await splitAt(cluster, key);
  // After a split one store leads both halves, and its steps would not cross the network.
  for (let i = 0; i < 4; i++) ADMIN_FAULTS.transfer(cluster);
  const agents = new Agents(cluster, new CutFaults(cluster), BACKUP_INTERVAL_MS);
  agents.start();
  clients.start();
  steps.start(cluster);
  queue.plan(random.between(600, 1_400), () => steps.plan(seed));
  for (const endMs = queue.nowMs + CHAOS_MS; queue.nowMs < endMs && violations.length === 0;) {
    await queue.runUntil(queue.nowMs + random.between(20, 400));
    injectFault(cluster, clients);
  }
  steps.stop();
  cluster.heal();
  await requireProgress(cluster);
  agents.killAll();
  clients.stop();
  await until("calls did not end", () => (clients.running.size > 0 ? `${clients.running.size} go on` : ""));
  await until("transactions were not cleaned up", async () => isConverged(cluster.stores()) || findLeftovers(cluster));
  await until("the last reads did not end", () => workload.readBack(auditor).then(() => ""));
  const anomaly = workload.check() ?? (await checkBackups(cluster, agents.repository, workload).catch(String));
  if (anomaly !== undefined) violations.push(new InvariantError(anomaly));
  await until(
    "the replicas did not converge",
    async () => isConverged(cluster.stores()) || compareReplicas(cluster.stores()).then(() => ""),
  );
  return cluster.end(clients);
}

function injectFault(cluster: SmallCluster, clients: TransactionClients): void {
  const { random } = cluster;
  const roll = random.int(100);
  if (roll < 20) ADMIN_FAULTS.split(cluster);
  else if (roll < 40) ADMIN_FAULTS[regionsOf(cluster).length > 2 ? "merge" : "split"](cluster);
  else if (roll < 65) ADMIN_FAULTS[random.pick(["transfer", "move"] as const)](cluster);
  else if (roll < 82) FAULTS[random.pick(CLUSTER_FAULTS)](cluster);
  else if (roll < 91) clients.killOne();
  else clients.blockResponses();
}

function requireProgress(cluster: SmallCluster): Promise<void> {
  const { counts, until } = cluster;
  const before = counts["crossRegionCommit"] ?? 0;
  counts["crossRegionCommitUnderFaults"] = before;
  let polls = 0;
  return until("too few transactions committed across regions after healing", () => {
    // Merges may have left all keys in one region.
    if (++polls % 16 === 0) ADMIN_FAULTS.split(cluster);
    const commits = (counts["crossRegionCommit"] ?? 0) - before;
    return commits >= COMMITS_AFTER_HEALING ? "" : `only ${commits}`;
  });
}

/** Looks at both the rows and their in-memory index, on every current replica. Returns "" if there are none. */
async function findLeftovers(cluster: SmallCluster): Promise<string> {
  for (const { regionId, start, end, peers } of regionsOf(cluster)) {
    for (const { node, storeId, engine } of cluster.stores()) {
      const region = engine?.internal(regionId);
      if (region === undefined || !peers.some((peer) => peer.storeId === storeId)) continue;
      if (!region.intents.isEmpty) return `region ${regionId} on ${node} has intents or records`;
      for (const prefix of [NAMESPACE.intents, NAMESPACE.records]) {
        const rows = region.context.overlay.iterate({ start: prefix + start, end: prefix + (end || "\xff") });
        const [row] = await rows.next(1);
        await rows.close();
        if (row !== undefined) return `region ${regionId} on ${node} has the row ${row.key}, which its index lacks`;
      }
    }
  }
  return "";
}

/** Checks the rows that a restore would write, for every complete restore point. */
async function checkBackups(
  { count }: SmallCluster,
  repository: Repository,
  workload: TransactionWorkload,
): Promise<string | undefined> {
  for (const { id, isComplete } of await listPoints(repository.store)) {
    if (!isComplete) continue;
    const folded = await materializePoint(repository, await resolvePoint(repository, { id, covering: [] }));
    const rows = new Map<string, string>();
    for await (const batch of folded.rows(NAMESPACE.values))
      for (const { key, value } of batch) rows.set(key, value.toString());
    await folded.close();
    const anomaly = workload.checkSnapshot(rows);
    if (anomaly !== undefined) return `restore point ${id}: ${anomaly}`;
    count("restorePoint");
  }
  return undefined;
}
