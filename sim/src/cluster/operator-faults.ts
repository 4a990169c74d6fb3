/** What goes wrong with an operator and its connections. */
import type { OperatorProcess } from "./operator-process.js";
import type { World } from "./world.js";

const WATCHED = [
  ...["rheaclusters", "rheastores", "pods", "persistentvolumeclaims", "persistentvolumes", "nodes"],
  ...["services", "secrets", "poddisruptionbudgets"],
];

/** By name; a report counts them. Each may return details for the trace. */
export const OPERATOR_FAULTS: Readonly<Record<string, (world: World, operator: OperatorProcess) => unknown>> = {
  operatorKilled: (_, operator) => operator.kill(),
  operatorDoomed: (world, operator) => {
    operator.killIn = { writes: world.random.between(1, 8), sim: world.random.pick(["before", "after"] as const) };
    world.lasts(600_000, 600_000, () => (operator.killIn = undefined));
  },
  operatorPaused: ({ random }, { time }) => time.pause(random.between(2_000, 40_000)),
  operatorClockStep: (world, { time }) => {
    const stepMs = world.random.between(-600_000, 600_000);
    time.jumpWall(stepMs);
    world.lasts(10_000, 90_000, () => time.jumpWall(-stepMs));
    return stepMs;
  },
  staleCache: (world, { faults }) => {
    const plural = world.random.pick(WATCHED);
    faults.watchLagMs.set(plural, world.random.between(500, 20_000));
    world.lasts(10_000, 90_000, () => faults.watchLagMs.delete(plural));
    return plural;
  },
  watchEnds: ({ random }, { client }) =>
    client.endWatches(
      random.pick(["end", "cut", "gone"] as const),
      random.chance(0.5) ? undefined : random.pick(WATCHED),
    ),
  watchSilent: ({ random }, { client }) => {
    const plural = random.chance(0.5) ? undefined : random.pick(WATCHED);
    client.endWatches("silent", plural);
    return plural;
  },
  historyCompacted: ({ server }, { client }) => {
    server.compact();
    client.endWatches("cut");
  },
  apiFails: (world, { faults }) => {
    faults.failureRate = world.random.between(5, 50) / 100;
    world.lasts(5_000, 60_000, () => (faults.failureRate = 0));
  },
  apiConflicts: (world, { faults }) => {
    faults.conflictRate = world.random.between(10, 60) / 100;
    world.lasts(5_000, 60_000, () => (faults.conflictRate = 0));
  },
  apiCutOff: (world, { faults, client }) => {
    faults.isPartitioned = true;
    client.endWatches("silent");
    world.lasts(5_000, 60_000, () => (faults.isPartitioned = false));
  },
  pdFails: (world, operator) => {
    operator.pdFaults = { failureRate: world.random.between(10, 50) / 100, delayMs: world.random.between(10, 3_000) };
    world.lasts(5_000, 60_000, () => (operator.pdFaults = { failureRate: 0, delayMs: 0 }));
  },
  pdCutOff: (world, { name }) => world.lasts(5_000, 60_000, world.network.isolate(name)),
};
