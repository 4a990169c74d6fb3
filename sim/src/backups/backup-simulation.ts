/**
 * The backup simulation: an agent archives a cluster under faults. Then every restore point must equal the cluster's
 * state at its time.
 */
import { materializePoint, listPoints, resolvePoint, type Repository, type RestorePoint } from "@rhea/backup";
import { InvariantError, RheaError } from "@rhea/common";
import { regionsOf, splitAt } from "../merges/merge-context.js";
import { ADMIN_FAULTS, attempt } from "../world/admin-faults.js";
import { randomKey } from "../world/clients.js";
import { processEnvironment } from "../world/process-environment.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { WHOLE_CLUSTER_FAULTS } from "../world/cluster-faults.js";
import { restartAll } from "../world/sim-cluster.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";
import { createSimContext, type SimContext } from "../world/context.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { Agents } from "./agents.js";
import { AppliedStates, NAMESPACES, type RestoredRow } from "./applied-states.js";
import { ClientHistory } from "./client-history.js";
import { CUT_FAULTS, CutFaults } from "./cut-faults.js";
import { KEYSPACE, Writers } from "./writers.js";

/** `bulk`: one keyspace entry also deletes over a thousand keys. */
export const BACKUP_LOADS = ["plain", "bulk"] as const;
type BackupLoad = (typeof BACKUP_LOADS)[number];

/** The log is short, so that a replica that was unreachable needs a snapshot. */
const RAFT = { tickMs: 40, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 16, maxLogEntries: 16 };
const FLAGS = { "kept.ms": 1_000, "sessions.idle-ms": 120_000 };
const CHAOS_MS = 3_000;
/** After the faults have ended, a complete point must appear within this time. */
const RECOVERY_POINT_MS = 15_000;
const FAULTS = { ...STORE_FAULTS, ...WHOLE_CLUSTER_FAULTS, restartAll };
const CLUSTER_FAULTS = [
  "crash",
  "kill",
  "partition",
  "oneWay",
  "reset",
  "pause",
  "slowDisk",
  "clockJump",
  "loss",
  "stormyLeader",
  "pdDown",
  "restartAll",
] as const;

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runBackupSimulation(
  seed: number,
  load: BackupLoad = seed % 16 === 2 ? "bulk" : "plain",
): Promise<SimulationReport> {
  const sim = createSimContext(seed);
  const { queue, violations } = sim;
  const epochMs = processEnvironment(sim, "oracle").clock.wallMs();
  const now = (): number => epochMs + queue.nowMs;
  const [states, history] = [new AppliedStates(now), new ClientHistory(now)];
  const cluster = await startCluster(sim, states);
  const writers = new Writers(cluster, cluster.ports, history);
  const cutFaults = new CutFaults(cluster);
  const agents = new Agents(cluster, cutFaults);
  agents.start();
  if (load === "bulk") writers.bulkDelete();
  await queue.runUntil(queue.nowMs + (load === "bulk" ? 1_200 : 300));
  cutFaults.plan(CUT_FAULTS[(seed - 1) % CUT_FAULTS.length] ?? "deposed");
  for (const endMs = queue.nowMs + CHAOS_MS; queue.nowMs < endMs && violations.length === 0;) {
    if (cluster.random.chance(0.03)) writers.raiseCounters();
    injectFault(cluster, agents, cutFaults);
    await queue.runUntil(queue.nowMs + cluster.random.between(20, 240));
  }
  cluster.heal();
  agents.failureRatio = 0;
  const healedMs = now();
  await cluster.until("no complete restore point after the faults", () => {
    const { statuses } = agents;
    return statuses.some(({ latestRestorableTime = "" }) => Date.parse(latestRestorableTime) > healedMs)
      ? ""
      : JSON.stringify(statuses);
  });
  agents.killAll();
  await checkPoints(cluster, agents.repository, [history, states]).catch((error: unknown) =>
    violations.push(RheaError.from(error)),
  );
  return cluster.end(writers);
}

async function startCluster(sim: SimContext, states: AppliedStates): Promise<SmallCluster> {
  const { random } = sim;
  const rangeRows = random.pick([2, 2, 512]);
  const cluster = await startSmallCluster(sim, {
    storeCount: random.pick([3, 4, 4]),
    raft: RAFT,
    flags: FLAGS,
    limitMs: RECOVERY_POINT_MS,
    onEntries(store, regionId) {
      states.observe(store, regionId);
      // Small range deletes then take the path of large ones.
      Object.assign(store.engine?.internal(regionId)?.context.limits ?? {}, { rangeRows });
    },
    keyspaces: [KEYSPACE],
  });
  await cluster.until("the keyspace was not created", () =>
    cluster.admin.keyspaces.create(KEYSPACE, {}, { timeoutMs: 10_000 }).then(() => ""),
  );
  await splitAt(cluster, randomKey(random));
  return cluster;
}

function injectFault(cluster: SmallCluster, agents: Agents, cutFaults: CutFaults): void {
  const { random, admin } = cluster;
  const roll = random.int(100);
  const splitKey = randomKey(random);
  const regionId = regionsOf(cluster).findLast(({ start }) => start < splitKey)?.regionId ?? 1;
  if (roll < 18) attempt(cluster, "split", admin.addOperation({ kind: "split", regionId, splitKey }));
  else if (roll < 36) attempt(cluster, "regionMerge", admin.merge(regionId));
  else if (roll < 71) ADMIN_FAULTS[random.pick(["move", "transfer"] as const)](cluster);
  else if (roll < 86) FAULTS[random.pick(CLUSTER_FAULTS)](cluster);
  else if (roll < 90) cutFaults.plan(random.pick(CUT_FAULTS));
  else injectAgentFault(cluster, agents);
}

function injectAgentFault({ random, later, count }: SmallCluster, agents: Agents): void {
  const fault = random.pick([
    "agentRestart",
    "agentRestart",
    "secondAgent",
    "agentPause",
    "storageOutage",
    "storageOutage",
  ] as const);
  count(fault);
  if (fault === "agentPause") agents.pause(random.between(100, 600));
  else if (fault === "storageOutage") {
    agents.failureRatio = random.pick([0.3, 0.9]);
    later(200, 1_000, () => (agents.failureRatio = 0));
  } else {
    if (fault === "agentRestart") agents.killAll();
    agents.start();
  }
}

async function checkPoints(
  { count }: SmallCluster,
  repository: Repository,
  oracles: readonly (ClientHistory | AppliedStates)[],
): Promise<void> {
  for (const { id, isComplete } of await listPoints(repository.store)) {
    const point = await resolvePoint(repository, { id, covering: [] });
    const { ranges, timeMs } = point;
    const isCovered =
      ranges.at(-1)?.end === "" && ranges.every(({ start }, at) => start === (ranges[at - 1]?.end ?? ""));
    if (isComplete && !isCovered)
      throw new InvariantError(`point ${id} is listed as complete, but has gaps or overlaps`);
    const rows = await restoreRows(repository, point);
    for (const range of ranges) {
      const finding = oracles.map((oracle) => oracle.check(timeMs, range, rows)).find(Boolean);
      if (finding !== undefined)
        throw new InvariantError(`point ${id}, range from ${JSON.stringify(range.start)}: ${finding}`);
    }
    count(isComplete ? "completePoint" : "partialPoint");
  }
}

async function restoreRows(repository: Repository, point: RestorePoint): Promise<Map<string, RestoredRow>> {
  const folded = await materializePoint(repository, point);
  const rows = new Map<string, RestoredRow>();
  for (const namespace of NAMESPACES)
    for await (const batch of folded.rows(namespace)) for (const row of batch) rows.set(namespace + row.key, row);
  await folded.close();
  return rows;
}
