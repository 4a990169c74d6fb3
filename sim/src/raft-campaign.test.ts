/**
 * Consensus alone, in fixed simulations and in others that the seed of the test run selects. `WORLD=n` runs that
 * simulation, twice.
 */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "./env-node/campaign-process.js";
import { oneOf } from "./env-node/campaign-program.js";
import { campaignRunner } from "./env-node/testing/campaigns.js";
import { assertCounted, assertReplays, itReplays } from "./env-node/testing/worlds.js";
import { PROFILES } from "./raft/profiles.js";
import { runRaftSimulation } from "./raft/raft-simulation.js";

const FIXED_SEEDS = 120;
/** Simulations of damaged disks beside these: what happens in them is rare elsewhere. */
const DISK_SEEDS = 24;
/** Simulations that differ with the seed of the test run. */
const VARYING_SEEDS = 40;
const PROCESSES = 2;

/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  ...["crash", "kill", "killLeader", "powerFailure", "restartAll", "addressChange", "pause", "clockJump", "straggler"],
  ...["partition", "halves", "oneWay", "partialPartition", "reset", "loss", "newLeaderCut"],
  ...["slowDisk", "diskError", "failedSync", "failStop", "tornTailRecovered", "flipBit", "loseDisk", "oldImage"],
  ...["refused DISK_LOST", "refused STALE_IDENTITY", "groupMarkedCorrupt", "corruptReplaced", "storeReplaced"],
  ...["learnerAdded", "promoted", "promotedWhileDivided", "removed", "changePeers", "peerDestroyed"],
  ...["jointEntered", "leaderStruckInJoint", "snapshotLoaded", "snapshotResumed", "transfer", "transferAborted"],
  ...["readRefused", "figureEight4", "cutAtOldCommit"],
];

const replay = (seed: number, profile: string) =>
  `WORLD=${seed} PROFILE=${profile} npx mocha sim/src/raft-campaign.test.ts`;

describe("raft campaign", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);
  const given = process.env["WORLD"];
  if (given !== undefined) {
    itReplays((seed) => runRaftSimulation(seed, { profile: oneOf(PROFILES, process.env["PROFILE"]) }), Number(given));
    return;
  }
  const run = campaignRunner("raft", replay);

  it("worlds of fixed and of varying seeds hold every invariant, converge after healing, and are hard enough @long", async () => {
    const firstVarying = 1_000_000 + (Number(process.env["RHEA_TEST_SEED"]) % 2 ** 32) * VARYING_SEEDS;
    const reports = [
      ...(await run(1, FIXED_SEEDS, { processes: PROCESSES })),
      ...(await run(1, DISK_SEEDS, { processes: PROCESSES, profile: "disks" })),
      ...(await run(firstVarying, VARYING_SEEDS, { processes: PROCESSES })),
    ];
    const counts = reports.map(({ marks }) => marks);
    console.log(assertCounted(counts, SOMETIMES));
    const unseen = PROFILES.filter((profile) => reports.every((report) => report.profile !== profile));
    assert.deepEqual(unseen, [], "no world was of these kinds");
  });

  it("the same seed gives the same world @long", async () => {
    for (const seed of [3, 6, 7, 11]) await assertReplays(runRaftSimulation, seed);
  });
});
