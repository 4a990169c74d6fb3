/**
 * Runs many raft simulations in this process: `raft-campaign.ts FROM COUNT STEP [PROFILE]`, a line of JSON per
 * simulation on standard output.
 */
import { runCampaign } from "../env-node/campaign-program.js";
import { PROFILES } from "../raft/profiles.js";
import { runRaftSimulation } from "../raft/raft-simulation.js";

await runCampaign(PROFILES, (seed, profile) => runRaftSimulation(seed, { profile }));
