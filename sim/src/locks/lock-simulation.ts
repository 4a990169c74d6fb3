/**
 * A simulation in which clients compete for locks while clocks step, processes pause beyond their leases, leaders
 * change, stores restart and regions split and merge. Then all heals, and every client must get every lock.
 */
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { mayTakeDown, randomLeader, type SimCluster } from "../world/sim-cluster.js";
import { startSmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { Contenders } from "./contenders.js";

const CHAOS_MS = 8_000;
const LIMIT_MS = 30_000;
const RAFT = { tickMs: 50, electionTicks: 5, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };

type LockFault = (cluster: SimCluster, contenders: Contenders) => void;

const pauseClient: LockFault = ({ queue, random, count }, { all }) => {
  const [one, pauseMs] = [random.pick(all), random.between(100, 2_500)];
  one.time.pause(pauseMs);
  one.pausedUntilMs = Math.max(one.pausedUntilMs, queue.nowMs + pauseMs);
  count("clientPause");
};

const cutClient: LockFault = ({ random, stores, partitions, later, count }, { all }) => {
  const { node } = random.pick(all);
  // One way only: its commands are applied, and the responses arrive late or never.
  const dropsResponses = random.chance(0.5);
  later(
    100,
    1_500,
    partitions.block(stores().map((store) => (dropsResponses ? [store.node, node] : [node, store.node]))),
  );
  count("clientCut");
};

const stepClocks: LockFault = ({ random, stores, count }, { all }) => {
  for (const one of [...stores(), random.pick(all).time]) one.jumpWall(random.between(-600_000, 600_000));
  count("clockJump");
};

/** A restarted store's region time is behind that of the others. It leads for a moment, and then one of them does. */
const restartAndLead: LockFault = (cluster) => {
  const at = randomLeader(cluster);
  const store = cluster.random.pick(cluster.stores());
  if (at === undefined || !mayTakeDown(cluster)) return;
  store.kill();
  cluster.later(100, 800, () => {
    store.start();
    cluster.later(50, 200, () => store.engine?.host.group(at.regionId)?.campaign());
    for (const afterMs of [100, 300]) cluster.later(afterMs, afterMs + 100, () => ADMIN_FAULTS.transfer(cluster));
  });
  cluster.count("restart");
};

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, pauseClient, cutClient, stepClocks, restartAndLead };
const WEIGHTED_FAULTS = [
  ...["crash", "kill", "partition", "pause", "loss", "reset", "slowDisk", "split", "split", "transfer", "transfer"],
  ...["move", "pauseClient", "pauseClient", "cutClient", "cutClient", "stepClocks", "stepClocks"],
  ...["restartAndLead", "restartAndLead", "merge", "merge"],
] as const;

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runLockSimulation(seed: number): Promise<SimulationReport> {
  const sim = createSimContext(seed);
  const { queue, random, violations } = sim;
  const cluster = await startSmallCluster(sim, { storeCount: random.pick([3, 3, 4]), raft: RAFT, limitMs: LIMIT_MS });
  const contenders = new Contenders(cluster, cluster.pd);
  contenders.start();
  const endMs = queue.nowMs + CHAOS_MS;
  while (queue.nowMs < endMs && violations.length === 0) {
    await queue.runUntil(queue.nowMs + random.between(50, 700));
    FAULTS[random.pick(WEIGHTED_FAULTS)](cluster, contenders);
  }
  cluster.heal();
  contenders.stop();
  await cluster.until("no progress after healing", () =>
    contenders.running > 0 ? `${contenders.running} clients still wait for a lock` : "",
  );
  return cluster.end(contenders);
}
