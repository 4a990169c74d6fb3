/**
 * A store simulation of TTLs, beside `merge` calls and conditional deletes. No key may expire early or reappear. Each
 * fault ends by itself, and then every replica must have deleted all expired rows and no others.
 */
import { InvariantError } from "@rhea/common";
import { ADMIN_FAULTS } from "./admin-faults.js";
import { ExpiryClients, EXPIRING } from "./expiry-clients.js";
import type { SimStore } from "./sim-store.js";
import type { SimulationReport } from "./store-simulation.js";
import { restartAll } from "./sim-cluster.js";
import { startSmallCluster } from "./small-cluster.js";
import { createSimContext } from "./context.js";
import { STORE_FAULTS } from "./store-faults.js";
import { isConverged } from "./invariants.js";

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS };
const WEIGHTED_FAULTS = [
  ...["crash", "kill", "kill", "partition", "pause", "clockJump", "stormyLeader"],
  ...["split", "split", "transfer", "transfer", "move", "merge", "merge"],
] as const;
const RAFT = { tickMs: 25, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 4096 };
const BURSTS = 6;
const BURST_EVERY_MS = 3_500;

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runExpirySimulation(seed: number): Promise<SimulationReport> {
  const settings = { disconnectedAfterMs: 6_000 };
  const cluster = await startSmallCluster(createSimContext(seed), { storeCount: 4, raft: RAFT, settings });
  const { queue, random, violations, later, until } = cluster;
  const stores = cluster.stores();
  let isChaos = true;
  const clients = new ExpiryClients(cluster, cluster.pd, () => {
    if (isChaos && random.chance(0.25)) restartAll(cluster);
  });
  const fault = (): void => {
    if (!isChaos) return;
    FAULTS[random.pick(WEIGHTED_FAULTS)](cluster);
    later(200, 1_500, fault);
  };
  fault();
  for (let i = 0; i < BURSTS && violations.length === 0; i++) {
    clients.burst();
    await queue.runUntil(queue.nowMs + BURST_EVERY_MS);
  }
  isChaos = false;
  await until("keys did not expire", () => (clients.running > 0 ? `${clients.running} stories go on` : ""));
  await until("the last reads did not end", () => clients.readAll());
  await until("not swept", async () => isConverged(stores) || findExpiredRows(stores, clients.rewritten));

  const problem = violations.length === 0 ? clients.check() : undefined;
  if (problem !== undefined) violations.push(new InvariantError(problem));
  return cluster.end(clients);
}

/**
 * Reads the engine's rows (prefix `d`), because a client's read hides expired ones. Returns "" if all replicas hold the
 * same bytes, and if the only keys left of those that had a TTL were written again without one.
 */
async function findExpiredRows(stores: readonly SimStore[], rewritten: ReadonlyMap<string, boolean>): Promise<string> {
  const regions = stores.flatMap(({ engine }) => [...(engine?.internals() ?? [])]);
  const expiring = new Set<string>();
  for (const leader of regions.filter(({ isLeader }) => isLeader)) {
    const { regionId, start, end, peers } = leader.descriptor;
    if (leader.expiries.earliest !== undefined) return `region ${regionId} still expects a row to expire`;
    const states = new Set<string>();
    for (const { context } of regions.filter((one) => peers.some(({ peerId }) => peerId === one.peerId))) {
      const iterator = context.overlay.iterate({ start: `d${start}`, end: end === "" ? "e" : `d${end}` });
      let state = "";
      for (let rows = await iterator.next(100); rows.length > 0; rows = await iterator.next(100)) {
        for (const { key, value } of rows) {
          state += `${key} ${value.toString("hex")}\n`;
          if (key.includes(EXPIRING)) expiring.add(key.slice(1));
        }
      }
      await iterator.close();
      states.add(state);
    }
    if (states.size !== 1) return `the replicas of region ${regionId} differ`;
  }
  for (const key of expiring) if (!rewritten.has(key)) return `${key} is still there`;
  for (const [key, isAcknowledged] of rewritten)
    if (isAcknowledged && !expiring.has(key)) return `${key} was swept though it had no TTL`;
  return "";
}
