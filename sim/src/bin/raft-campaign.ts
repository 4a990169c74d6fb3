/** Runs many raft worlds in this process: `raft-campaign.ts FROM COUNT STEP [FLAVOUR]`, a line of JSON per world on standard output. */
import { runCampaign } from "../env-node/campaign-program.js";
import { FLAVOURS } from "../raft/flavours.js";
import { runRaftWorld } from "../raft/raft-world.js";

await runCampaign(FLAVOURS, (seed, flavour) => runRaftWorld(seed, { flavour }));
