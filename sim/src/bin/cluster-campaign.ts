/** Runs many cluster worlds in this process: `cluster-campaign.ts FROM COUNT STEP [PLOT]`, a line of JSON per world, with its CPU time, on standard output. */
import { PLOTS, runClusterWorld } from "../cluster/run-cluster-world.js";

const [from = "1", count = "1", step = "1", plotName = ""] = process.argv.slice(2);
const plot = PLOTS.find((name) => name === plotName);
for (let i = 0; i < Number(count); i++) {
  const before = process.cpuUsage();
  const report = await runClusterWorld(Number(from) + i * Number(step), plot);
  const { user, system } = process.cpuUsage(before);
  process.stdout.write(`${JSON.stringify({ ...report, cpuMs: Math.round((user + system) / 1000) })}\n`);
}
