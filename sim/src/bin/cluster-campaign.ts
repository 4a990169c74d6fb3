/** Runs many cluster worlds in this process: `cluster-campaign.ts FROM COUNT STEP [PLOT]`, a line of JSON per world, with its CPU time, on standard output. */
import { PLOTS, runClusterWorld } from "../cluster/run-cluster-world.js";
import { runCampaign } from "../env-node/campaign-program.js";

await runCampaign(PLOTS, async (seed, plot) => {
  const before = process.cpuUsage();
  const report = await runClusterWorld(seed, plot);
  const { user, system } = process.cpuUsage(before);
  return { ...report, cpuMs: Math.round((user + system) / 1000) };
});
