/**
 * A simulation that measures how often consistent cuts (cluster-wide snapshots) are complete, and how long they pause
 * writes, while many regions split, merge and move under load.
 */
import { cutSource } from "@rhea/backup";
import { createClient } from "@rhea/client";
import { sleep } from "@rhea/common";
import { regionsOf } from "../merges/merge-context.js";
import { ADMIN_FAULTS, attempt } from "../world/admin-faults.js";
import { processEnvironment } from "../world/process-environment.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";
import { STORE_FAULTS } from "../world/store-faults.js";

/**
 * `churn`: two splits, merges, moves and leader transfers are requested per second. `storm`: ten of each, and a store
 * is killed about every 15 s.
 */
export const SCALE_LOADS = ["churn", "storm"] as const;
type ScaleLoad = (typeof SCALE_LOADS)[number];

const RAFT = { tickMs: 100, electionTicks: 10, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };
const REGIONS = 1_000;
const KEYS_PER_REGION = 1_000;
const DURATION_MS = { churn: 60_000, storm: 30_000 } as const;
const CUT_INTERVAL_MS = 500;
const PUT_INTERVAL_MS = 5;

const keyAt = (position: number): string => String(position).padStart(7, "0");

export async function runScaleSimulation(seed: number, load: ScaleLoad = "churn"): Promise<object> {
  const cluster = await startSmallCluster(createSimContext(seed), {
    storeCount: 5,
    raft: RAFT,
    flags: { "sessions.idle-ms": 600_000 },
  });
  const { queue, admin, count } = cluster;
  await presplit(cluster);
  startLoad(cluster, load);
  const pausesMs = observePauses(cluster);
  const env = processEnvironment(cluster, "agent");
  const source = cutSource({ admin, env });
  const takesMs: number[] = [];
  const gapsMs: number[] = [];
  let completeMs = queue.nowMs;
  const takeCuts = async (): Promise<never> => {
    for (;;) {
      const beganMs = queue.nowMs;
      const cut = await source.take();
      takesMs.push(queue.nowMs - beganMs);
      count(cut.gaps.length === 0 ? "completeCuts" : "incompleteCuts");
      if (cut.gaps.length === 0) {
        gapsMs.push(queue.nowMs - completeMs);
        completeMs = queue.nowMs;
      }
      await cut.close();
      await sleep(env.scheduler, CUT_INTERVAL_MS);
    }
  };
  takeCuts().catch(cluster.onViolation);
  await queue.runUntil(queue.nowMs + DURATION_MS[load]);
  return {
    seed,
    failure: cluster.violations[0]?.message,
    regions: regionsOf(cluster).length,
    attempts: Math.round(pausesMs.length / cluster.stores().length),
    takeMs: quantiles(takesMs),
    betweenCompleteCutsMs: quantiles([...gapsMs, queue.nowMs - completeMs]),
    pauseMs: quantiles(pausesMs),
    counts: cluster.counts,
  };
}

async function presplit(cluster: SmallCluster): Promise<void> {
  const splitKeys = Array.from({ length: REGIONS - 1 }, (_, i) => keyAt((i + 1) * KEYS_PER_REGION));
  await cluster.until("the regions were not created", async () => {
    const regions = regionsOf(cluster);
    const splits = regions.flatMap(({ regionId, start, end }) => {
      const inside = splitKeys.filter((key) => key > start && (end === "" || key < end));
      const step = Math.ceil(inside.length / 16);
      const splitKey = inside.filter((_, i) => (i + 1) % step === 0);
      return inside.length === 0 ? [] : [cluster.admin.addOperation({ kind: "split", regionId, splitKey })];
    });
    await Promise.allSettled(splits);
    return regions.length < REGIONS ? `there are ${regions.length}` : "";
  });
}

function repeat({ later }: SmallCluster, meanMs: number, run: () => void): void {
  const next = (): void =>
    later(Math.floor(0.5 * meanMs), Math.ceil(1.5 * meanMs), () => {
      run();
      next();
    });
  next();
}

function startLoad(cluster: SmallCluster, load: ScaleLoad): void {
  const client = createClient({ pd: cluster.pd }, processEnvironment(cluster, "writer"));
  const randomKey = (): string => keyAt(cluster.random.int(REGIONS * KEYS_PER_REGION));
  const changeMs = load === "storm" ? 100 : 500;
  repeat(cluster, PUT_INTERVAL_MS, () => attempt(cluster, "put", client.put(randomKey(), "value")));
  for (const name of ["merge", "move", "transfer"] as const)
    repeat(cluster, changeMs, () => ADMIN_FAULTS[name](cluster));
  repeat(cluster, changeMs, () => {
    const splitKey = randomKey();
    const regionId = regionsOf(cluster).findLast(({ start }) => start < splitKey)?.regionId ?? 1;
    attempt(cluster, "split", cluster.admin.addOperation({ kind: "split", regionId, splitKey }));
  });
  if (load === "storm") repeat(cluster, 15_000, () => STORE_FAULTS.kill(cluster));
}

/** Returns a list that gets the length of every store's every write pause. */
function observePauses(cluster: SmallCluster): number[] {
  const pausesMs: number[] = [];
  const observed = new WeakSet<object>();
  repeat(cluster, 50, () => {
    for (const { engine } of cluster.stores()) {
      const [region] = engine?.internals() ?? [];
      const batcher = region?.context.writeBatcher;
      if (batcher === undefined || observed.has(batcher)) continue;
      observed.add(batcher);
      const pause = batcher.pause.bind(batcher);
      batcher.pause = () => {
        const resume = pause();
        let beganMs: number | undefined = cluster.queue.nowMs;
        return () => {
          if (beganMs !== undefined) pausesMs.push(cluster.queue.nowMs - beganMs);
          beganMs = undefined;
          resume();
        };
      };
    }
  });
  return pausesMs;
}

function quantiles(values: readonly number[]): Record<"p50" | "p99" | "max", number> {
  const sorted = values.toSorted((a, b) => a - b);
  const at = (ratio: number): number => Math.round(sorted[Math.ceil(ratio * sorted.length) - 1] ?? 0);
  return { p50: at(0.5), p99: at(0.99), max: at(1) };
}
