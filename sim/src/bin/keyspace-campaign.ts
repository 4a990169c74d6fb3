/**
 * Runs many keyspace simulations in this process: `keyspace-campaign.ts FROM COUNT STEP [APPLY_MODE]`, a line of JSON
 * per simulation on standard output.
 */
import { runCampaign } from "../env-node/campaign-program.js";
import { APPLY_MODES, runKeyspaceSimulation } from "../keyspaces/keyspace-simulation.js";

await runCampaign(APPLY_MODES, runKeyspaceSimulation);
