/**
 * Runs many standby simulations in this process: `standby-campaign.ts FROM COUNT STEP [SCENARIO]`, a line of JSON per
 * simulation on standard output.
 */
import { runCampaign } from "../env-node/campaign-program.js";
import { STANDBY_SCENARIOS, runStandbySimulation } from "../standby/standby-simulation.js";

await runCampaign(STANDBY_SCENARIOS, runStandbySimulation);
