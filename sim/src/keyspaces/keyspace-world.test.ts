/** `WORLD=n` runs that simulation alone. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { runKeyspaceSimulation } from "./keyspace-simulation.js";

const SEEDS = 8;
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  "gentleWrite",
  "orderlyRestart",
  "transfer",
  "move",
  "crashHalfway",
  "snapshotOverReplica",
  "straySplitRefused",
  "strayMerge",
  "nativeDeleteRange",
  "unanswered",
  "absent",
  "renewed",
  "watchProgress",
  "watchCompacted",
  "longCut",
];
const given = process.env["WORLD"];

describe("keyspace worlds", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  if (given !== undefined) {
    it(`world ${given} replays exactly`, async () => {
      const report = await runKeyspaceSimulation(Number(given));
      assert.equal(report.failure, undefined);
      const again = await runKeyspaceSimulation(report.seed);
      assert.deepEqual(again, report, "the world depends on something that is not its seed");
    });
    return;
  }

  it("keep every acknowledged write, once and in one order for readers and watchers", async () => {
    const seen = new Set<string>();
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { failure, faults } = await runKeyspaceSimulation(seed);
      const replay = `WORLD=${seed} npx mocha sim/src/keyspaces/keyspace-world.test.ts`;
      assert.equal(failure, undefined, `${failure ?? ""}; replay: ${replay}`);
      for (const name of Object.keys(faults)) seen.add(name);
    }
    assert.deepEqual(
      SOMETIMES.filter((name) => !seen.has(name)),
      [],
    );
  });
});
