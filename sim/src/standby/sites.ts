/** Two clusters that share virtual time and a bucket. Each has its own network, size and wall clock. */
import { memoryObjectStore, objectCodec, type Repository } from "@rhea/backup";
import { createClient, type RheaClient } from "@rhea/client";
import { createPartitions, createSimNet } from "@rhea/testkit";
import { splitAt } from "../merges/merge-context.js";
import { randomKey } from "../world/clients.js";
import type { SimContext } from "../world/context.js";
import { processEnvironment } from "../world/process-environment.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";
import { SiteAgents } from "./site-agents.js";

export const KEYSPACE = "app";
/** The log is short, so that fences and mirrored rows are also sent in snapshots. */
const RAFT = { tickMs: 150, electionTicks: 5, heartbeatTicks: 2, maxMessageBytes: 1 << 16, maxLogEntries: 32 };
const FLAGS = { "kept.ms": 1_000, "sessions.idle-ms": 120_000 };
/** Covers a switchover that is given up and tried again a minute later. */
const LIMIT_MS = 120_000;
const SKEWS_MS = [0, 3_000, -3_000, 300_000, -300_000];

export interface Site extends SmallCluster {
  readonly clusterId: number;
  /** Direct access for the checks. Only the agents' calls are delayed or fail. */
  readonly repository: Repository;
  readonly agents: SiteAgents;
  /** For the checks. */
  readonly client: RheaClient;
}

export type Sites = readonly [Site, Site];

/** The first has a keyspace and several regions. The second is empty, and `skewMs` ahead. No agent runs yet. */
export async function startSites(sim: SimContext, skewMs?: number): Promise<Sites> {
  const { queue, random } = sim;
  const repository = { store: memoryObjectStore(), codec: objectCodec() };
  const storeCount = random.pick([3, 4]);
  const first = await startSite(sim, repository, 1, storeCount);
  await first.until("the keyspace was not created", () =>
    first.admin.keyspaces.create(KEYSPACE, {}, { timeoutMs: 10_000 }).then(() => ""),
  );
  await splitAt(first, "k12");
  const net = createSimNet(queue, random);
  const remote = { ...sim, net, partitions: createPartitions(net), wallOffsetMs: skewMs ?? random.pick(SKEWS_MS) };
  const second = await startSite(remote, repository, 2, storeCount === 3 ? 4 : 3);
  if (random.chance(0.7)) await splitAt(second, randomKey(random));
  return [first, second];
}

async function startSite(
  sim: SimContext,
  repository: Repository,
  clusterId: number,
  storeCount: number,
): Promise<Site> {
  const cluster = await startSmallCluster(
    { ...sim, logger: sim.logger.child({ clusterId }) },
    { clusterId, storeCount, raft: RAFT, flags: FLAGS, limitMs: LIMIT_MS, keyspaces: [KEYSPACE] },
  );
  const client = createClient({ pd: cluster.pd, timeoutMs: 2_000 }, processEnvironment(cluster, "checker"));
  return { ...cluster, clusterId, repository, client, agents: new SiteAgents(cluster, repository) };
}

/** A context for another simulation's clients, which places their processes at the two sites in turn. */
export function acrossSites([first, second]: Sites, prefix: string): SmallCluster {
  let started = 0;
  const processNet: Site["net"]["processNet"] = (node, time) =>
    (started++ % 2 === 0 ? first : second).net.processNet(prefix + node, time);
  return { ...first, net: { ...first.net, processNet } };
}

/** Waits until the site's agent reports this. */
export function untilStatus({ until, agents, clusterId }: Site, role: string, reason: string): Promise<void> {
  return until(`cluster ${clusterId} did not become ${role} and ${reason}`, () => {
    const { status } = agents;
    return status?.role === role && status.reason === reason ? "" : JSON.stringify(status ?? "no status");
  });
}
