/** `WORLD=n` runs that simulation alone. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { runBackupSimulation } from "./backup-simulation.js";
import { CUT_FAULTS } from "./cut-faults.js";

const SEEDS = 24;
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  ...CUT_FAULTS,
  ...["completePoint", "partialPoint", "fullCopy", "incrementalCopy", "agentRestart", "secondAgent", "storageFailure"],
  ...["split", "regionMerge", "move", "transfer", "crash", "partition", "raise"],
  ...["putWithTtl", "sequence", "deleteRange", "compaction", "lease", "bulkDelete"],
];
const given = process.env["WORLD"];

describe("backup worlds", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  if (given !== undefined) {
    it(`world ${given} replays exactly`, async () => {
      const report = await runBackupSimulation(Number(given));
      assert.equal(report.failure, undefined);
      assert.deepEqual(
        await runBackupSimulation(report.seed),
        report,
        "the world depends on something besides its seed",
      );
    });
    return;
  }

  it("archive a range delete that the new leader's snapshot already reflected (world 1631)", async () => {
    assert.equal((await runBackupSimulation(1631)).failure, undefined);
  });

  it("restore every point to the cluster's state at its time", async () => {
    const seen = new Set<string>();
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { failure, faults } = await runBackupSimulation(seed);
      const replay = `WORLD=${seed} npx mocha sim/src/backups/backup-world.test.ts`;
      assert.equal(failure, undefined, `${failure ?? ""}; replay: ${replay}`);
      for (const name of Object.keys(faults)) seen.add(name);
    }
    assert.deepEqual(
      SOMETIMES.filter((name) => !seen.has(name)),
      [],
    );
  });
});
