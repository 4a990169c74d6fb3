/**
 * Runs many store simulations in this process: `campaign.ts FROM COUNT STEP [FOCUS]`, a line of JSON per simulation on
 * standard output.
 */
import { runCampaign } from "../env-node/campaign-program.js";
import { FOCUSES } from "../world/focus.js";
import { runFocus } from "../world/run-focus.js";

await runCampaign(FOCUSES, runFocus);
