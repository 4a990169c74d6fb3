/**
 * Measures cuts with 1,000 regions: `cut-scale.ts FROM COUNT STEP [LOAD]`, a line of JSON per simulation on standard
 * output.
 */
import { SCALE_LOADS, runScaleSimulation } from "../backups/scale-simulation.js";
import { runCampaign } from "../env-node/campaign-program.js";

await runCampaign(SCALE_LOADS, runScaleSimulation);
