/**
 * Runs many timestamp simulations in this process: `timestamp-campaign.ts FROM COUNT STEP`, a line of JSON per
 * simulation on standard output.
 */
import { runCampaign } from "../env-node/campaign-program.js";
import { runTimestampSimulation } from "../timestamps/timestamp-simulation.js";

await runCampaign([], runTimestampSimulation);
