/**
 * Runs many watch simulations in this process: `watch-campaign.ts FROM COUNT STEP [CHANGELOG]`, a line of JSON per
 * simulation on standard output.
 */
import { runCampaign } from "../env-node/campaign-program.js";
import { CHANGELOGS, runWatchSimulation } from "../watches/watch-simulation.js";

await runCampaign(CHANGELOGS, runWatchSimulation);
