/**
 * A simulation that fills a cluster until it has split into many regions, and empties it. PD must merge it back to one
 * region.
 */
import { createClient } from "@rhea/client";
import { InvariantError } from "@rhea/common";
import { processEnvironment } from "../world/process-environment.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { startSmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";
import { compareWithPd, isConverged } from "../world/invariants.js";
import { regionsOf } from "./merge-context.js";

const RAFT = { tickMs: 500, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };
const SETTINGS = { regionMaxKeys: 4, mergeAfterMs: 5_000 };
/** A cluster must shrink within an hour, of which the default `mergeAfterMs` would take the first half. */
const LIMIT_MS = 30 * 60_000;

/** Never throws for a violation. The report counts the `regions` that there were, and the `secondsToOne`. */
export async function runEmptiedSimulation(seed: number, regionCount: number): Promise<SimulationReport> {
  const cluster = await startSmallCluster(createSimContext(seed), {
    storeCount: 4,
    raft: RAFT,
    settings: SETTINGS,
    limitMs: LIMIT_MS,
  });
  const { queue, pd, until, stores, admin, counts } = cluster;
  const client = createClient({ pd, timeoutMs: 60_000 }, processEnvironment(cluster, "c"));
  const entries = Array.from({ length: regionCount * SETTINGS.regionMaxKeys }, (_, i) => ({
    key: `k${String(i).padStart(6, "0")}`,
    value: "v",
  }));
  const regions = (isEnough: (count: number) => boolean) => {
    const { length } = regionsOf(cluster);
    return isEnough(length) ? isConverged(stores(), "members") : `${length} regions`;
  };
  await until("not filled", () => client.putAll(entries).then(() => ""));
  await until("too few splits", () => regions((count) => count >= regionCount));
  counts["regions"] = regionsOf(cluster).length;
  await until("not emptied", () => client.deleteRange({ start: "k000001", all: true }).then(() => ""));
  const emptiedMs = queue.nowMs;
  await until("too few merges", () => regions((count) => count === 1));
  counts["secondsToOne"] = Math.round((queue.nowMs - emptiedMs) / 1000);
  await until(
    "no rest",
    async () => isConverged(stores()) || compareWithPd(stores(), await admin.regions(), await admin.operations()),
  );
  await until("no scan", async () => {
    const left = (await client.scan()).map(({ key }) => key.toString()).join();
    if (left !== "k000000") cluster.onViolation(new InvariantError(`the merged region holds ${left || "nothing"}`));
    return "";
  });
  return cluster.end({ operations: 3, completed: 3, close: () => client.close() });
}
