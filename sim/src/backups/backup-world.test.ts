/** `WORLD=n` replays that simulation. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { itHolds } from "../env-node/testing/worlds.js";
import { runBackupSimulation } from "./backup-simulation.js";
import { CUT_FAULTS } from "./cut-faults.js";

const SOMETIMES = [
  ...CUT_FAULTS,
  ...["completePoint", "partialPoint", "fullCopy", "incrementalCopy", "agentRestart", "secondAgent", "storageFailure"],
  ...["split", "regionMerge", "move", "transfer", "crash", "partition", "raise"],
  ...["putWithTtl", "sequence", "deleteRange", "compaction", "lease", "bulkDelete"],
];

describe("backup worlds", () => {
  it("archive a range delete that the new leader's snapshot already reflected (world 1631)", async () => {
    assert.equal((await runBackupSimulation(1631)).failure, undefined);
  }).timeout(CAMPAIGN_TIMEOUT_MS);

  itHolds("restore every point to the cluster's state at its time @long", {
    run: runBackupSimulation,
    seeds: "1-24",
    sample: "1-2",
    sometimes: SOMETIMES,
  });
});
