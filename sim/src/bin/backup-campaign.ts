/**
 * Runs many backup simulations in this process: `backup-campaign.ts FROM COUNT STEP [LOAD]`, a line of JSON per
 * simulation on standard output.
 */
import { BACKUP_LOADS, runBackupSimulation } from "../backups/backup-simulation.js";
import { runCampaign } from "../env-node/campaign-program.js";

await runCampaign(BACKUP_LOADS, runBackupSimulation);
