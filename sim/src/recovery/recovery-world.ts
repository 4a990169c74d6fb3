/** The recovery simulation: a cluster under load loses its quorum or its disks, and forced recovery is interrupted at random points. */
import { createAdmin, type RecoveryOptions } from "@rhea/client";
import { InvariantError, RheaError, type Logger } from "@rhea/common";
import { createSimContext } from "../world/context.js";
import { isConverged } from "../world/world-checks.js";
import { RecoveryCluster } from "./recovery-cluster.js";
import { Workload } from "./workload.js";

/** Every voter has a write this long after it was acknowledged, unless it is cut off. */
const REPLICATION_MS = 1_500;

/** Each returns the time before which no write may be lost. */
export const DISASTERS = {
  "two stores lost": loseTwoStores,
  "two stores and PD lost": async (site: RecoveryCluster) => {
    const safeMs = await loseTwoStores(site);
    site.replacePd();
    return safeMs;
  },
  "volume copies": startFromCopies,
  "one disk rolled back": rollBackOne,
};

/** Throws on a violation. Returns how often rare cases occurred. */
export async function runRecoveryWorld(
  seed: number,
  disaster: keyof typeof DISASTERS,
  logger?: Logger,
): Promise<Record<string, number>> {
  const sim = createSimContext(seed, logger);
  const { random } = sim;
  const site = new RecoveryCluster(sim, random.pick([1, 3]));
  await site.grow(random.pick([3, 5]));
  const workload = new Workload(site);
  await workload.start();
  await site.pass(random.between(3_000, 5_000));
  const safeMs = await DISASTERS[disaster](site, workload);
  await site.pass(random.between(500, 6_000));
  await recover(site, disaster === "volume copies");
  await site.pass(1_000);
  workload.stop();
  await site.pass(4_000);
  await workload.check(safeMs);
  await site.grow(3);
  await site.until("replicas are left over", () => isConverged(site.stores));
  await workload.check(safeMs);
  return sim.counts;
}

async function loseTwoStores(site: RecoveryCluster): Promise<number> {
  const { random, partitions, queue } = site.sim;
  const safeMs = queue.nowMs - REPLICATION_MS;
  const lagging = random.pick(site.stores);
  const others = site.stores.filter((store) => store !== lagging);
  partitions.isolate(
    lagging.node,
    others.map(({ node }) => node),
  );
  await site.pass(random.pick([0, 100, 3_000]));
  site.lose(others.slice(0, 2));
  partitions.healAll();
  for (const store of site.stores.filter(() => random.fraction() < 0.5)) {
    store.crash();
    store.start();
  }
  return safeMs;
}

async function startFromCopies(site: RecoveryCluster, workload: Workload): Promise<number> {
  const { random, queue, later } = site.sim;
  const safeMs = queue.nowMs - REPLICATION_MS;
  const all = [...site.stores, ...site.members];
  const [kind, spanMs] = [random.pick(["files", "blocks"] as const), random.pick([500, 2_000, 8_000])];
  const restores: (() => void)[] = [];
  for (const { disk } of all) later(0, spanMs, () => restores.push(disk.image(kind)));
  await site.pass(spanMs + 1_000);
  for (const one of all) one.crash();
  // Copies may start serving by themselves, with old counters, so clients stay away until the recovery.
  workload.stop();
  await site.pass(4_000);
  for (const restore of restores) restore();
  for (const one of all) one.startLater(0, 400);
  return safeMs;
}

async function rollBackOne(site: RecoveryCluster): Promise<number> {
  const restore = site.sim.random.pick(site.stores).disk.image("files");
  await site.pass(7_000);
  for (const store of site.stores) store.crash();
  restore();
  for (const store of site.stores) store.startLater(0, 400);
  return Infinity;
}

async function recover(site: RecoveryCluster, fromCopies: boolean): Promise<void> {
  const { random, count } = site.sim;
  for (let run = 0, interruptions = random.between(0, 3); ; run++) {
    // A stale store exits if no region needs it.
    site.lose(site.stores.filter(({ refusal }) => refusal !== undefined));
    const options: RecoveryOptions = { lost: site.lost.map(({ node }) => node), fromCopies };
    const { env, kill } = site.process(`rheactl${run}`);
    const running = createAdmin({ pd: site.pd }, env)
      .recover(options)
      .catch((error: unknown) => RheaError.from(error));
    if (run < interruptions) {
      await site.pass(random.between(0, 1_800));
      kill();
      const victim = random.pick([...site.stores, ...site.members]);
      victim.crash();
      victim.start();
      continue;
    }
    const outcome = await site.finish(running);
    if (!(outcome instanceof RheaError)) {
      if (
        !outcome.isNeeded &&
        run <= 8 &&
        outcome.stores.some(({ state }) => state === "stale" || state === "waiting")
      ) {
        // No quorum needs that store. It is about to be admitted, start over or exit.
        await site.pass(10_000);
        continue;
      }
      count(outcome.isNeeded ? "recovered" : "notNeeded");
      return replaceLost(site);
    }
    if (outcome.message.includes("--initial-state lost")) {
      count("pdReplaced");
      site.replacePd();
    } else if (site.stores.every(({ refusal }) => refusal === undefined)) throw outcome;
    if (run > 8) throw new InvariantError(`no recovery: ${outcome.message}`);
  }
}

/** If no quorum was lost, dead stores are drained as usual. */
async function replaceLost(site: RecoveryCluster): Promise<void> {
  for (const { store } of await site.finish(site.admin.stores())) {
    if (store !== null && site.lost.some(({ storeId }) => storeId === store.storeId))
      await site.finish(site.admin.drainStore(store.storeId));
  }
  // A manual move to a dead store would wait for its timeout, which is longer than this simulation.
  for (const { operationId, origin, state, steps } of await site.finish(site.admin.operations())) {
    const isTargetLost = site.lost.some(({ storeId }) => storeId === steps[0]?.peer?.storeId);
    if (origin === "user" && state === "running" && isTargetLost)
      await site.finish(site.admin.cancelOperation(operationId));
  }
}
