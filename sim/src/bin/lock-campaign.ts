/**
 * Runs many lock simulations in this process: `lock-campaign.ts FROM COUNT STEP`, a line of JSON per simulation on
 * standard output. It runs COUNT seeds: FROM, FROM + STEP, and so on.
 */
import { runCampaign } from "../env-node/campaign-program.js";
import { runLockSimulation } from "../locks/lock-simulation.js";

await runCampaign([], runLockSimulation);
