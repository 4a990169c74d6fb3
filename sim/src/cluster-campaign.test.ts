/**
 * Operator, PD, stores and clients on a simulated Kubernetes. `WORLD=n` runs that simulation alone and tells its story,
 * `SCENARIO=losses` with it one of that scenario.
 */
import assert from "node:assert/strict";
import { CLUSTER_SCENARIOS, runClusterSimulation, type ClusterScenario } from "./cluster/run-cluster-simulation.js";
import { CAMPAIGN_TIMEOUT_MS, runPart } from "./env-node/campaign-process.js";
import { oneOf } from "./env-node/campaign-program.js";
import type { SimulationReport } from "./world/store-simulation.js";

const SEEDS = 12;
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  ...["killedAtWrite", "evictionRefused", "volumeLost", "claimDeleted", "nodeRemoved", "watchSilent"],
  ...["nodeDark", "staleCache", "partition", "clockStep", "upgrade", "scale"],
];

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const given = process.env["WORLD"];

describe("cluster worlds", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it(`world ${given ?? 1} holds every invariant and replays exactly`, async () => {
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
  let abort: AbortController;

  beforeEach(() => {
    abort = new AbortController();
  });

  afterEach(() => {
    abort.abort();
  });

  it(`${SEEDS} more hold too and are hard enough; so do an idle hour, learners, a node that returns or is full, drains, node removals, quotas and node pools, lost volumes, and clusters whose claims are all deleted @long`, async () => {
    const reports: SimulationReport[] = [];
    const findings: string[] = [];
    const run = (scenario: ClusterScenario, from: number, count: number) =>
      runPart("cluster", { from, count, step: 1, profile: scenario }, abort.signal, (report) => {
        const replay = `WORLD=${report.seed} SCENARIO=${scenario} npx mocha sim/src/cluster-campaign.test.ts`;
        if (report.failure !== undefined) findings.push(`${report.failure}\n  ${replay}`);
        return void reports.push(report);
      });
    const runOthers = async (): Promise<void> => {
      for (const scenario of [
        "idleHour",
        "claimsMarked",
        "claimsRemoved",
        "learners",
        "nodeReturns",
        "storeDrained",
        "nodeFull",
        "twoVolumesLost",
      ] as const)
        await run(scenario, 1, 1);
      await run("restrictions", 1, 3);
      await run("longDrain", 1, 12);
      await run("nodesReplaced", 1, 4);
    };
    await Promise.all([run("chaos", 2, SEEDS), runOthers()]);
    assert(findings.length === 0, findings.join("\n"));
    const missing = SOMETIMES.filter((name) => reports.every(({ faults }) => faults[name] === undefined));
    assert.deepEqual(missing, [], "these never happened in the whole campaign");
    assert(reports.reduce((sum, { completed }) => sum + completed, 0) > 50 * SEEDS, "clients got few answers");
  });
});
