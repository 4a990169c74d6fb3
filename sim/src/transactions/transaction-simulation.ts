/**
 * The transaction simulation: list appends, bank transfers, consistent reads and a cache run while regions split, merge
 * and move, and stores, links and clients fail. The history must be strictly serializable, no intent or transaction
 * record may outlive the faults, and no backup may hold half a transaction.
 */
import { materializePoint, listPoints, resolvePoint, type Repository } from "@rhea/backup";
import { InvariantError } from "@rhea/common";
import {
  RANGE_COMMANDS,
  SNAPSHOT_COMMANDS,
  TRANSACTION_COMMANDS,
  TRANSACTION_PROCEDURE,
  VERSION_COMMANDS,
  type TransactionWorkload,
} from "@rhea/linearizability";
import { ROW_KINDS, rowPrefixes } from "@rhea/proto";
import { compileProcedures } from "@rhea/store";
import { Agents } from "../backups/agents.js";
import { CutFaults } from "../backups/cut-faults.js";
import { regionsOf, splitAt } from "../merges/merge-context.js";
import { ADMIN_FAULTS, attempt } from "../world/admin-faults.js";
import { createSimContext } from "../world/context.js";
import { restartAll } from "../world/sim-cluster.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { compareReplicas, isConverged } from "../world/invariants.js";
import { TransactionClients, type ClientOptions } from "./clients.js";
import { ReadLockFaults } from "./read-lock-faults.js";
import { StepFaults } from "./step-faults.js";

/** The log is short, so that intents are also sent in snapshots. */
const RAFT = { tickMs: 50, electionTicks: 5, heartbeatTicks: 2, maxMessageBytes: 1 << 16, maxLogEntries: 32 };
const BOUNDARIES = ["k07", "k16"];
const CHAOS_MS = 2_500;
const SHORT_CHAOS_MS = { short: 1_000, ranges: 500 };
const BACKUP_INTERVAL_MS = 900;
/** The workload continues after the faults until this many more transactions have committed across regions. */
const COMMITS_AFTER_HEALING = 5;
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

const WRITES = [...TRANSACTION_COMMANDS, ...VERSION_COMMANDS];
const FULL_CLIENTS: ClientOptions = {
  commands: [...Array.from({ length: 6 }, () => [...WRITES, ...RANGE_COMMANDS]), SNAPSHOT_COMMANDS],
  maxPauseMs: 120,
};
const SHORT_CLIENTS: ClientOptions = {
  commands: [WRITES, ["atomicTransfer", ...VERSION_COMMANDS], ["merge"], SNAPSHOT_COMMANDS, SNAPSHOT_COMMANDS],
  maxPauseMs: 50,
};
const RANGE_CLIENTS: ClientOptions = {
  commands: [["scanAppend"], RANGE_COMMANDS, RANGE_COMMANDS, ["merge", "merge", "atomicTransfer"]],
  maxPauseMs: 50,
  appendsPerGeneration: 8,
  withoutCache: true,
};
const CLIENTS = { full: FULL_CLIENTS, short: SHORT_CLIENTS, ranges: RANGE_CLIENTS };

/**
 * Both have one fault and one split or merge, and no backups. `short`: mostly consistent reads. `ranges`: transactions
 * that read ranges, while keys are inserted and deleted there.
 */
export const TRANSACTION_PROFILES = ["short", "ranges"] as const;
export type TransactionProfile = (typeof TRANSACTION_PROFILES)[number];

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runTransactionSimulation(seed: number, profile?: TransactionProfile): Promise<SimulationReport> {
  const isShort = profile !== undefined;
  const readLocks = new ReadLockFaults();
  const steps = new StepFaults();
  const procedures = compileProcedures([{ file: "update.mjs", text: TRANSACTION_PROCEDURE }]);
  const cluster = await startSmallCluster(createSimContext(seed), {
    storeCount: isShort ? 3 : 4,
    raft: RAFT,
    flags: { "sessions.idle-ms": seed % 5 === 0 ? 2_000 : 120_000 },
    procedures: () => procedures,
    overrides: (store, { env }) => ({ env: steps.wrap(store, readLocks.wrap(env)) }),
  });
  const { queue, random, violations, until, counts } = cluster;
  const clients = new TransactionClients(cluster, CLIENTS[profile ?? "full"]);
  const { workload, auditor } = clients;
  await until("the accounts were not opened", () => workload.openAccounts(auditor).then(() => ""));
  for (const key of BOUNDARIES) await splitAt(cluster, key);
  // After a split one store leads both halves, and its steps would not cross the network.
  for (let i = 0; i < 4; i++) ADMIN_FAULTS.transfer(cluster);
  const agents = new Agents(cluster, new CutFaults(cluster), BACKUP_INTERVAL_MS);
  if (!isShort) agents.start();
  clients.start();
  steps.start(cluster);
  readLocks.start(cluster);
  if (!isShort) queue.plan(random.between(600, 1_400), () => steps.plan(seed));
  await (isShort ? runShortChaos(cluster, SHORT_CHAOS_MS[profile]) : runChaos(cluster, clients));
  steps.stop();
  readLocks.stop();
  cluster.heal();
  if (!isShort) await requireProgress(cluster);
  agents.killAll();
  clients.stop();
  await until("calls did not end", () => (clients.running.size > 0 ? `${clients.running.size} go on` : ""));
  await until("transactions were not cleaned up", async () => isConverged(cluster.stores()) || findLeftovers(cluster));
  await until("the last reads did not end", async () => {
    await workload.readBack(auditor);
    return !clients.lacksCache && (await workload.areCachesCurrent(auditor)) ? "" : "the cache differs from a scan";
  });
  counts["cacheSample"] = workload.cacheSamples;
  counts["lockedCut"] = cluster.stores().reduce((sum, { engine }) => sum + (engine?.readCuts.counts.completed ?? 0), 0);
  const anomaly = workload.check() ?? (await checkBackups(cluster, agents.repository, workload).catch(String));
  if (anomaly !== undefined) violations.push(new InvariantError(anomaly));
  await until(
    "the replicas did not converge",
    async () => isConverged(cluster.stores()) || compareReplicas(cluster.stores()),
  );
  return cluster.end(clients);
}

async function runChaos(cluster: SmallCluster, clients: TransactionClients): Promise<void> {
  const { queue, random, violations } = cluster;
  for (const endMs = queue.nowMs + CHAOS_MS; queue.nowMs < endMs && violations.length === 0;) {
    await queue.runUntil(queue.nowMs + random.between(20, 400));
    injectFault(cluster, clients);
  }
}

/** The fault comes before, during or after the split or merge, which is repeated until it has happened. */
async function runShortChaos(cluster: SmallCluster, forMs: number): Promise<void> {
  const { queue, random, later, count, admin, seed, until } = cluster;
  const endMs = queue.nowMs + forMs;
  later(0.2 * forMs, 0.6 * forMs, () => FAULTS[random.pick(["crash", "kill", "partition", "loss"] as const)](cluster));
  queue.plan(forMs, cluster.heal);
  const isSplit = seed % 2 === 0;
  const key = random.pick(isSplit ? ["k04", "k11/b", "k19"] : BOUNDARIES);
  await until("the split or merge did not happen", () => {
    const regions = regionsOf(cluster);
    const left = regions.find(({ start, end }) => start < key && (end === "" || key <= end));
    const right = regions.find(({ start }) => start === key);
    if (left === undefined) return "no leader";
    if ((left.end === key) === isSplit) return "";
    const { regionId } = left;
    if (isSplit) attempt(cluster, "splitRequest", admin.addOperation({ kind: "split", regionId, splitKey: key }));
    else if (right !== undefined) attempt(cluster, "mergeRequest", admin.merge(right.regionId, { into: regionId }));
    return `requested at ${key}`;
  });
  count(isSplit ? "split" : "regionMerge");
  await queue.runUntil(Math.max(endMs, queue.nowMs));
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
      for (const prefix of rowPrefixes("resolved")) {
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
    for await (const batch of folded.rows(ROW_KINDS.values.prefix))
      for (const { key, value } of batch) rows.set(key, value.toString());
    await folded.close();
    const anomaly = workload.checkSnapshot(rows);
    if (anomaly !== undefined) return `restore point ${id}: ${anomaly}`;
    count("restorePoint");
  }
  return undefined;
}
