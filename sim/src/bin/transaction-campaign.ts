/** Runs many transaction simulations in this process: `transaction-campaign.ts FROM COUNT STEP`, a line of JSON per simulation on standard output. */
import { runCampaign } from "../env-node/campaign-program.js";
import { runTransactionWorld } from "../transactions/transaction-world.js";

await runCampaign([], runTransactionWorld);
