/**
 * A simulation in which clients write and others watch, while stores crash, leaders change, and regions split, merge
 * and move. Then all heals, the watchers catch up, and what they saw is checked.
 */
import { InvariantError } from "@rhea/common";
import { compileProcedures } from "@rhea/store";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { randomKey } from "../world/clients.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { powerFailure, restartAll, type SimCluster } from "../world/sim-cluster.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import { isConverged } from "../world/invariants.js";
import { checkWatches } from "./checker.js";
import { Watcher } from "./watchers.js";
import { REPLACE, Writers, bulkKey } from "./writers.js";

/** `ample` holds all that happens; the others are compacted by age and by size. */
export const CHANGELOGS = ["ample", "brief", "small"] as const;
type Changelog = (typeof CHANGELOGS)[number];

const FLAGS = { ample: {}, brief: { "changelog.keep-ms": 1_500 }, small: { "changelog.max-bytes": 1 << 20 } };
const RAFT = { tickMs: 50, electionTicks: 5, heartbeatTicks: 2, maxMessageBytes: 1 << 16 };
const CHAOS_MS = 8_000;
const WATCHERS = 6;
/**
 * Progress notifications that show a watcher has caught up. Fewer could all stem from polls sent before the last write.
 */
const MIN_PROGRESS_COUNT = 4;

interface Workloads {
  readonly writers: Writers;
  readonly watchers: readonly Watcher[];
}

const regionsOf = ({ stores }: SimCluster) => stores().flatMap(({ engine }) => [...(engine?.internals() ?? [])]);

function cutWatcher({ random, stores, partitions, later, count }: SimCluster, { watchers }: Workloads): void {
  const { node } = random.pick(watchers);
  later(100, 2_500, partitions.block(stores().map((store) => [store.node, node])));
  count("watcherCut");
}

/** Thousands of keys go in one delete, which a store works off in steps: faults come between them. */
function deleteBulk(cluster: SmallCluster, { writers }: Workloads): void {
  const { random, later, admin, stores, count } = cluster;
  const [base, size] = [randomKey(random), random.between(2_100, 4_500)];
  const splitKey = bulkKey(base, random.int(size));
  const splitBulk = (): void => {
    const region = stores()
      .flatMap(({ engine }) => engine?.regions() ?? [])
      .find(
        ({ isLeader, descriptor: { start, end } }) => isLeader && start < splitKey && (end === "" || splitKey < end),
      );
    admin.addOperation({ kind: "split", regionId: region?.regionId ?? 1, splitKey }).then(
      () => count("crowdSplit"),
      () => count("splitRefused"),
    );
  };
  const fault = random.pick([powerFailure, powerFailure, restartAll, () => STORE_FAULTS.kill(cluster), splitBulk]);
  const isHalfway = (): boolean => regionsOf(cluster).some(({ changes }) => changes.isAheadOfHead);
  const pollMidApply = (leftMs: number): void => {
    if (leftMs > 0 && !isHalfway()) later(1, 1, () => pollMidApply(leftMs - 1));
    else
      later(0, random.pick([2, 10, 60]), () => {
        if (isHalfway()) count("harmHalfway");
        fault(cluster);
      });
  };
  writers.bulkWriteAndDelete(base, size, () => {
    if (random.chance(0.5)) for (let i = 0; i < 3; i++) ADMIN_FAULTS.move(cluster);
    if (random.chance(0.5)) STORE_FAULTS.slowDisk(cluster);
    pollMidApply(500);
  });
}

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, powerFailure, cutWatcher };
const WEIGHTED_FAULTS = [
  ...["crash", "crash", "kill", "powerFailure", "partition", "pause", "clockJump", "stormyLeader", "loss", "reset"],
  ...["slowDisk", "cutWatcher", "split", "split", "split", "split", "transfer", "transfer", "move", "move", "move"],
  ...["merge", "merge", "merge", "merge"],
] as const;

/** Runs one seed. A violation is returned in the report, not thrown. Default for `changelog`: by the seed. */
export async function runWatchSimulation(seed: number, given?: Changelog): Promise<SimulationReport> {
  const changelog = given ?? (seed % 2 === 1 ? "ample" : seed % 4 === 0 ? "small" : "brief");
  const procedures = () => compileProcedures([{ file: "replace.mjs", text: REPLACE }]);
  const cluster = await startSmallCluster(createSimContext(seed), {
    storeCount: 4,
    raft: RAFT,
    flags: FLAGS[changelog],
    procedures,
  });
  const { queue, random, violations, later, until, pd } = cluster;
  const writers = new Writers(cluster, pd, changelog === "small" ? 6_000 : 0);
  // One watcher that asks for previous values makes its regions record them for all.
  const previousRatio = random.pick([0, 0.2, 0.6]);
  const watchers = Array.from({ length: WATCHERS }, (_, i) => {
    const [withPrevious, mayBeCompacted] = [random.chance(previousRatio), changelog !== "ample"];
    const isOfAllKeys = random.chance(i < 2 ? 0.8 : 0);
    return new Watcher(cluster, { name: `w${i}`, pd, isOfAllKeys, withPrevious, mayBeCompacted });
  });
  // In the other simulations regions begin to record in the midst of writes and faults.
  const early = watchers.slice(0, random.pick([0, 3]));
  for (const watcher of early) watcher.start();
  await until("watches did not begin", () => namesOf(early.filter(({ segments }) => segments.length === 0)));
  for (const watcher of watchers.slice(early.length)) later(0, CHAOS_MS * 0.7, () => watcher.start());
  writers.start();
  if (random.chance(0.6)) later(500, CHAOS_MS - 1_500, () => deleteBulk(cluster, { writers, watchers }));
  for (const endMs = queue.nowMs + CHAOS_MS; queue.nowMs < endMs && violations.length === 0;) {
    await queue.runUntil(queue.nowMs + random.between(50, 800));
    FAULTS[random.pick(WEIGHTED_FAULTS)](cluster, { writers, watchers });
  }
  await healAndCheck(cluster, { writers, watchers });
  const close = async (): Promise<void> => {
    for (const one of [writers, ...watchers]) await one.close();
  };
  return cluster.end({ operations: writers.operations, completed: writers.completed, close });
}

const namesOf = (watchers: readonly Watcher[]): string => watchers.map(({ name }) => name).join(", ");

async function healAndCheck(cluster: SmallCluster, { writers, watchers }: Workloads): Promise<void> {
  const { heal, until, stores, violations, count } = cluster;
  heal();
  writers.stop();
  for (const watcher of watchers) watcher.isSteady = true;
  await until("writes did not end", () => (writers.running > 0 ? `${writers.running} writers go on` : ""));
  await until("no rest", () => {
    const isSwept = regionsOf(cluster).every(({ isLeader, expiries }) => !isLeader || expiries.earliest === undefined);
    return isConverged(stores()) || (isSwept ? "" : "keys are still to expire");
  });
  let final = new Map<string, string>();
  await until("no scan", async () => {
    final = await writers.scan();
    return "";
  });
  for (const watcher of watchers) watcher.progressCount = 0;
  await until("watchers did not catch up", () =>
    namesOf(watchers.filter(({ progressCount }) => progressCount < MIN_PROGRESS_COUNT)),
  );
  const problem = violations.length === 0 ? checkWatches(writers.writesByKey, watchers, final) : undefined;
  if (problem !== undefined) violations.push(new InvariantError(problem));
  const seen = watchers.flatMap(({ segments }) => segments.flatMap(({ events }) => [...events.values()].flat()));
  for (const { kind } of seen) count(`${kind}Event`);
}
