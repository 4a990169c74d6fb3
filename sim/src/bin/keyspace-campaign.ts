/** Runs many keyspace simulations in this process: `keyspace-campaign.ts FROM COUNT STEP [PACE]`, a line of JSON per simulation on standard output. */
import { runCampaign } from "../env-node/campaign-program.js";
import { PACES, runKeyspaceWorld } from "../keyspaces/keyspace-world.js";

await runCampaign(PACES, runKeyspaceWorld);
