/** Pieces of PD's work, ready to be measured by someone who has a real clock. */
import { StoreToPd } from "@rhea/proto";
import { silentLogger } from "@rhea/common";
import { PluginRunner } from "../../plugins/index.js";
import { chooseStore } from "../../schedule/placement.js";
import { Planner } from "../../service/planner.js";
import { addSampleRegion, addSampleStore, NOW, sampleCluster, sampleDescriptor, sampleTable } from "../samples.js";
import { MIB } from "../virtual-cluster.js";
import { reportOf } from "../virtual-region.js";
import { ScaleSimulation, ZONES, type Size } from "./simulation.js";

/**
 * Makes a cluster, and one report of each region as it comes over the wire. `run` has PD decode and handle them all.
 */
export async function heartbeatRound(size: Size): Promise<{ readonly bytes: number; run(): void }> {
  const sim = await ScaleSimulation.create(size);
  const messages = sim.ordered.map((region) => {
    const stats = reportOf(region, () => true);
    return { storeId: stats.leader?.storeId ?? 0, bytes: StoreToPd.encode({ regions: [stats] }).finish() };
  });
  return {
    bytes: messages.reduce((sum, { bytes }) => sum + bytes.length, 0),
    run() {
      for (const { storeId, bytes } of messages) sim.leading.heartbeats.onMessage(storeId, StoreToPd.decode(bytes));
    },
  };
}

/**
 * PD's model of an even cluster without sessions and records, at sizes that no virtual cluster reaches. Keys have 16
 * bytes.
 */
export function idleModel({ stores, regions }: Omit<Size, "seed">): { tick(): void; place(): void } {
  const cluster = sampleCluster(0, { isolationLevel: "zone" });
  for (let storeId = 1; storeId <= stores; storeId++)
    addSampleStore(cluster, storeId, { labels: { zone: ZONES[storeId % ZONES.length] ?? "", host: `h${storeId}` } });
  const keyOf = (at: number) => Buffer.from(at % regions === 0 ? "" : String(at).padStart(16, "0")).toString("latin1");
  for (let at = 0; at < regions; at++) {
    const voters = [0, 1, 2].map((next) => 1 + ((at + next) % stores));
    const range = { startKey: keyOf(at), endKey: keyOf(at + 1) };
    addSampleRegion(cluster, sampleDescriptor(at + 1, voters, [], range), { approximateSize: 72 * MIB });
  }
  const options = { cluster, operations: sampleTable(cluster), logger: silentLogger, leadingSinceMs: 0 };
  const planner = new Planner({
    ...options,
    plugins: new PluginRunner(undefined, 1, silentLogger),
    isBlocked: () => false,
    dispatch: () => undefined,
  });
  return {
    /** With all schedulers awake. */
    tick() {
      planner.wake();
      planner.tick(NOW);
    },
    /** Chooses the store for one new peer. */
    place() {
      const region = cluster.regions.get(1);
      if (region !== undefined) chooseStore(region, [], planner.context(NOW));
    },
  };
}
