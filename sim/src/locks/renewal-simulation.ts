/**
 * A short simulation of keys that are renewed through a split, a merge or transfer, and two faults. `Renewers` checks
 * that no key expires while a renewal covers it, and that all expire once the renewals stop.
 */
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { createSimContext } from "../world/context.js";
import { restartAll } from "../world/sim-cluster.js";
import { startSmallCluster } from "../world/small-cluster.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { Renewers } from "./renewers.js";

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, restartAll };
const OUTAGES = ["crash", "kill", "partition", "pause", "clockJump", "restartAll"] as const;
const RAFT = { tickMs: 100, electionTicks: 5, heartbeatTicks: 2, maxMessageBytes: 1 << 16 };
/**
 * Must exceed a key's first TTL (up to 1.2 s) plus the 2 s for which stores retain the expired keys of an atomic write.
 * A renewed key then has to survive the deletion of the key that was written with it.
 */
const RENEWING_MS = 4_000;

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runRenewalSimulation(seed: number): Promise<SimulationReport> {
  const cluster = await startSmallCluster(createSimContext(seed), { storeCount: 3, raft: RAFT });
  const { queue, random, later, until } = cluster;
  const clients = new Renewers(cluster, cluster.pd);
  await until("no watch", () => clients.observe().then(() => ""));
  const untilMs = queue.nowMs + RENEWING_MS;
  later(0, 500, () => FAULTS.split(cluster));
  later(1_500, 3_000, () => FAULTS[random.pick(["merge", "merge", "transfer"] as const)](cluster));
  for (let i = 0; i < 2; i++) later(500, RENEWING_MS, () => FAULTS[random.pick(OUTAGES)](cluster));
  for (const isGrouped of [false, true, true]) later(0, 1_000, () => clients.start(untilMs, isGrouped));
  await queue.runUntil(untilMs);
  cluster.heal();
  await until("the keys did not end as they should", () => clients.missing());
  return cluster.end(clients);
}
