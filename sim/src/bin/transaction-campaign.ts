/** Runs many transaction simulations in this process: `transaction-campaign.ts FROM COUNT STEP`, a line of JSON per simulation on standard output. */
import { runCampaign } from "../env-node/campaign-program.js";
import { runTransactionSimulation } from "../transactions/transaction-simulation.js";

await runCampaign([], runTransactionSimulation);
