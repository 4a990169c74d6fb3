/**
 * What goes wrong with an operator and its connections. A fault that changes a setting reverts it with `sim.healAfter`.
 * Healing does not end a pause or a silent watch, which the operator must detect by itself.
 */
import type { OperatorProcess } from "./operator-process.js";
import type { ClusterSimulation } from "./simulation.js";

const WATCHED = [
  ...["rheaclusters", "rheastores", "pods", "persistentvolumeclaims", "persistentvolumes", "nodes"],
  ...["services", "secrets", "poddisruptionbudgets"],
];

/** By name; a report counts them. Each may return details for the trace. */
export const OPERATOR_FAULTS: Readonly<Record<string, (sim: ClusterSimulation, operator: OperatorProcess) => unknown>> =
  {
    operatorKilled: (_, operator) => operator.kill(),
    operatorDoomed: (sim, operator) => {
      operator.killIn = { writes: sim.random.between(1, 8), stage: sim.random.pick(["before", "after"] as const) };
      sim.healAfter(600_000, 600_000, () => (operator.killIn = undefined));
    },
    operatorPaused: ({ random }, { time }) => time.pause(random.between(2_000, 40_000)),
    operatorClockStep: (sim, { time }) => {
      const stepMs = sim.random.between(-600_000, 600_000);
      time.jumpWall(stepMs);
      sim.healAfter(10_000, 90_000, () => time.jumpWall(-stepMs));
      return stepMs;
    },
    staleCache: (sim, { faults }) => {
      const plural = sim.random.pick(WATCHED);
      faults.watchLagMs.set(plural, sim.random.between(500, 20_000));
      sim.healAfter(10_000, 90_000, () => faults.watchLagMs.delete(plural));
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
    apiFails: (sim, { faults }) => {
      faults.failureRate = sim.random.between(5, 50) / 100;
      sim.healAfter(5_000, 60_000, () => (faults.failureRate = 0));
    },
    apiConflicts: (sim, { faults }) => {
      faults.conflictRate = sim.random.between(10, 60) / 100;
      sim.healAfter(5_000, 60_000, () => (faults.conflictRate = 0));
    },
    apiCutOff: (sim, { faults, client }) => {
      faults.isPartitioned = true;
      client.endWatches("silent");
      sim.healAfter(5_000, 60_000, () => (faults.isPartitioned = false));
    },
    pdFails: (sim, operator) => {
      operator.pdFaults = { failureRate: sim.random.between(10, 50) / 100, delayMs: sim.random.between(10, 3_000) };
      sim.healAfter(5_000, 60_000, () => (operator.pdFaults = { failureRate: 0, delayMs: 0 }));
    },
    pdCutOff: (sim, { name }) => sim.healAfter(5_000, 60_000, sim.network.isolate(name)),
  };
