/**
 * The recovery simulation: a cluster under load loses its quorum or its disks, and forced recovery is interrupted at
 * random points. A recovery may lose recent writes, so linearizability is not checked. Instead, earlier writes must
 * survive, every region must serve, and no counter may go back, both after the recovery and once the replicas are
 * restored.
 */
import { createAdmin, type RecoveryOptions } from "@rhea/client";
import { InvariantError, RheaError, type Logger } from "@rhea/common";
import { createSimContext } from "../world/context.js";
import { isConverged } from "../world/invariants.js";
import { processEnvironment } from "../world/process-environment.js";
import { RecoveryCluster } from "./recovery-cluster.js";
import { Workload } from "./workload.js";

/** Every voter has a write this long after it was acknowledged, unless it is cut off. */
const REPLICATION_MS = 1_500;

/** Each returns the time before which no write may be lost. */
export const DISASTERS = {
  "two stores lost": loseTwoStores,
  "two stores and PD lost": async (cluster: RecoveryCluster) => {
    const safeMs = await loseTwoStores(cluster);
    cluster.replacePd();
    return safeMs;
  },
  "volume copies": startFromCopies,
  "one disk rolled back": rollBackOne,
};

/** Throws on a violation. Returns how often rare cases occurred. */
export async function runRecoverySimulation(
  seed: number,
  disaster: keyof typeof DISASTERS,
  logger?: Logger,
): Promise<Record<string, number>> {
  const sim = createSimContext(seed, logger);
  const { random } = sim;
  const cluster = new RecoveryCluster(sim, random.pick([1, 3]));
  await cluster.grow(random.pick([3, 5]));
  const workload = new Workload(cluster);
  await workload.start();
  await cluster.advance(random.between(3_000, 5_000));
  const safeMs = await DISASTERS[disaster](cluster, workload);
  await cluster.advance(random.between(500, 6_000));
  await recover(cluster, disaster === "volume copies");
  await cluster.advance(1_000);
  workload.stop();
  await cluster.advance(4_000);
  await workload.check(safeMs);
  await cluster.grow(3);
  await cluster.until("replicas are left over", () => isConverged(cluster.stores));
  await workload.check(safeMs);
  return sim.counts;
}

async function loseTwoStores(cluster: RecoveryCluster): Promise<number> {
  const { random, partitions, queue } = cluster.sim;
  const safeMs = queue.nowMs - REPLICATION_MS;
  const lagging = random.pick(cluster.stores);
  const others = cluster.stores.filter((store) => store !== lagging);
  partitions.isolate(
    lagging.node,
    others.map(({ node }) => node),
  );
  await cluster.advance(random.pick([0, 100, 3_000]));
  cluster.lose(others.slice(0, 2));
  partitions.healAll();
  for (const store of cluster.stores.filter(() => random.fraction() < 0.5)) {
    store.crash();
    store.start();
  }
  return safeMs;
}

async function startFromCopies(cluster: RecoveryCluster, workload: Workload): Promise<number> {
  const { random, queue, later } = cluster.sim;
  const safeMs = queue.nowMs - REPLICATION_MS;
  const all = [...cluster.stores, ...cluster.members];
  const [kind, spanMs] = [random.pick(["files", "blocks"] as const), random.pick([500, 2_000, 8_000])];
  const restores: (() => void)[] = [];
  for (const { disk } of all) later(0, spanMs, () => restores.push(disk.image(kind)));
  await cluster.advance(spanMs + 1_000);
  for (const one of all) one.crash();
  // Block copies may start serving by themselves, with old counters, so clients stay away until the recovery.
  workload.stop();
  await cluster.advance(4_000);
  for (const restore of restores) restore();
  for (const one of all) one.startLater(0, 400);
  return safeMs;
}

async function rollBackOne(cluster: RecoveryCluster): Promise<number> {
  const restore = cluster.sim.random.pick(cluster.stores).disk.image("files");
  await cluster.advance(7_000);
  for (const store of cluster.stores) store.crash();
  restore();
  for (const store of cluster.stores) store.startLater(0, 400);
  return Infinity;
}

async function recover(cluster: RecoveryCluster, fromCopies: boolean): Promise<void> {
  const { random, count } = cluster.sim;
  for (let run = 0, interruptions = random.between(0, 3); ; run++) {
    // A stale store exits if no region needs it.
    cluster.lose(cluster.stores.filter(({ refusal }) => refusal !== undefined));
    const options: RecoveryOptions = { lost: cluster.lost.map(({ node }) => node), fromCopies };
    const env = processEnvironment(cluster.sim, `rheactl${run}`);
    const running = createAdmin({ pd: cluster.pd }, env)
      .recover(options)
      .catch((error: unknown) => RheaError.from(error));
    if (run < interruptions) {
      await cluster.advance(random.between(0, 1_800));
      env.kill();
      const victim = random.pick([...cluster.stores, ...cluster.members]);
      victim.crash();
      victim.start();
      continue;
    }
    const outcome = await cluster.finish(running);
    if (!(outcome instanceof RheaError)) {
      if (
        !outcome.isNeeded &&
        run <= 8 &&
        outcome.stores.some(({ state }) => state === "stale" || state === "waiting")
      ) {
        // No quorum needs that store. It is about to be admitted, start over or exit.
        await cluster.advance(10_000);
        continue;
      }
      count(outcome.isNeeded ? "recovered" : "notNeeded");
      return replaceLost(cluster);
    }
    // The text is the client's advice to replace PD, from `store-reports.ts`.
    if (outcome.message.includes("--initial-state lost")) {
      count("pdReplaced");
      cluster.replacePd();
    } else if (cluster.stores.every(({ refusal }) => refusal === undefined)) throw outcome;
    if (run > 8) throw new InvariantError(`no recovery: ${outcome.message}`);
  }
}

/** If no quorum was lost, dead stores are drained as usual. */
async function replaceLost(cluster: RecoveryCluster): Promise<void> {
  for (const { store } of await cluster.finish(cluster.admin.stores())) {
    if (store !== null && cluster.lost.some(({ storeId }) => storeId === store.storeId))
      await cluster.finish(cluster.admin.drainStore(store.storeId));
  }
  // A manual move to a dead store would wait for its timeout, which is longer than this simulation.
  for (const { operationId, origin, state, steps } of await cluster.finish(cluster.admin.operations())) {
    const isTargetLost = cluster.lost.some(({ storeId }) => storeId === steps[0]?.peer?.storeId);
    if (origin === "user" && state === "running" && isTargetLost)
      await cluster.finish(cluster.admin.cancelOperation(operationId));
  }
}
