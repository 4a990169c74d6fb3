/**
 * Operator, PD, stores and clients on a simulated Kubernetes. `WORLD=n` runs that simulation alone and tells its story,
 * `SCENARIO=losses` with it one of that scenario.
 */
import assert from "node:assert/strict";
import { CLUSTER_SCENARIOS, runClusterSimulation, type ClusterScenario } from "./cluster/run-cluster-simulation.js";
import { CAMPAIGN_TIMEOUT_MS } from "./env-node/campaign-process.js";
import { oneOf } from "./env-node/campaign-program.js";
import { campaignRunner } from "./env-node/testing/campaigns.js";
import { assertCounted } from "./env-node/testing/worlds.js";
import type { SimulationReport } from "./world/store-simulation.js";

const SEEDS = 12;
const SEEDS_OF: Partial<Record<ClusterScenario, number>> = { restrictions: 3, longDrain: 12, nodesReplaced: 4 };
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  ...["killedAtWrite", "evictionRefused", "volumeLost", "claimDeleted", "nodeRemoved", "watchSilent"],
  ...["nodeDark", "staleCache", "partition", "clockStep", "upgrade", "scale"],
];

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const replay = (seed: number, scenario: string) =>
  `WORLD=${seed} SCENARIO=${scenario} npx mocha sim/src/cluster-campaign.test.ts`;
const given = process.env["WORLD"];

describe("cluster worlds", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it(`world ${given ?? 1} holds every invariant and replays exactly @long`, async () => {
    const [seed, scenario] = [Number(given ?? 1), oneOf(CLUSTER_SCENARIOS, process.env["SCENARIO"])];
    const report = await runClusterSimulation(seed, scenario, given === undefined ? undefined : print);
    assert.deepEqual(
      await runClusterSimulation(seed, scenario),
      report,
      "the world depends on something that is not its seed",
    );
    assert.equal(report.failure, undefined);
  });

  if (given !== undefined) return;
  const runSeeds = campaignRunner("cluster", replay);

  it(`${SEEDS} more hold too and are hard enough; so does every scenario @long`, async () => {
    const reports: SimulationReport[] = [];
    const run = async (profile: ClusterScenario, from: number, count: number) =>
      reports.push(...(await runSeeds(from, count, { profile })));
    const runOthers = async (): Promise<void> => {
      for (const scenario of CLUSTER_SCENARIOS) await run(scenario, 1, SEEDS_OF[scenario] ?? 1);
    };
    await Promise.all([run("chaos", 2, SEEDS), runOthers()]);
    const counts = reports.map(({ faults }) => faults);
    assertCounted(counts, SOMETIMES);
    assert(reports.reduce((sum, { completed }) => sum + completed, 0) > 50 * SEEDS, "clients got few answers");
  });
});
