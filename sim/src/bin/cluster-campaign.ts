/**
 * Runs many cluster simulations in this process: `cluster-campaign.ts FROM COUNT STEP [SCENARIO]`, a line of JSON per
 * simulation, with its CPU time, on standard output.
 */
import { CLUSTER_SCENARIOS, runClusterSimulation } from "../cluster/run-cluster-simulation.js";
import { runCampaign } from "../env-node/campaign-program.js";

await runCampaign(CLUSTER_SCENARIOS, async (seed, scenario) => {
  const before = process.cpuUsage();
  const report = await runClusterSimulation(seed, scenario);
  const { user, system } = process.cpuUsage(before);
  return { ...report, cpuMs: Math.round((user + system) / 1000) };
});
