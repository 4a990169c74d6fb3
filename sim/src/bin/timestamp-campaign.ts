/** Runs many timestamp worlds in this process: `timestamp-campaign.ts FROM COUNT STEP`, a line of JSON per world on standard output. */
import { runCampaign } from "../env-node/campaign-program.js";
import { runTimestampWorld } from "../timestamps/timestamp-world.js";

await runCampaign([], runTimestampWorld);
