/**
 * Runs many transaction simulations in this process: `transaction-campaign.ts FROM COUNT STEP [short|ranges]`, a line
 * of JSON per simulation on standard output.
 */
import { runCampaign } from "../env-node/campaign-program.js";
import { runTransactionSimulation, TRANSACTION_PROFILES } from "../transactions/transaction-simulation.js";

await runCampaign(TRANSACTION_PROFILES, runTransactionSimulation);
