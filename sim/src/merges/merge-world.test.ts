/** `MERGE_SEEDS=100-199` runs other simulations, `EMPTIED_REGIONS=1000` a larger cluster. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { runEmptiedSimulation } from "./emptied-simulation.js";
import { BATCH_SCENARIOS } from "./batch-scenario.js";
import { runMergeSimulation, SEEDS_PER_ROUND } from "./merge-simulation.js";
import { nameOf, SCENARIOS } from "./scenarios.js";

const [FIRST = 1, LAST = FIRST] = (process.env["MERGE_SEEDS"] ?? `1-${SEEDS_PER_ROUND}`).split("-").map(Number);
const REGIONS = Number(process.env["EMPTIED_REGIONS"] ?? 32);
const SOMETIMES = [...SCENARIOS.map(nameOf), ...BATCH_SCENARIOS, "snapshot over both", "takenBack", "verified"];

describe("merge worlds", () => {
  it("hold through every harm at every moment of a merge", async function () {
    this.timeout(CAMPAIGN_TIMEOUT_MS + 120_000 * (LAST - FIRST + 1));
    const seen = new Set<string>();
    for (let seed = FIRST; seed <= LAST; seed++) {
      const { failure, faults } = await runMergeSimulation(seed);
      assert.equal(failure, undefined, `MERGE_SEEDS=${seed}: ${failure ?? ""}`);
      for (const name of Object.keys(faults)) seen.add(name);
    }
    const missing = SOMETIMES.filter((name) => !seen.has(name));
    if (LAST - FIRST + 1 >= SEEDS_PER_ROUND) assert.deepEqual(missing, [], "these never happened");
  });

  it(`a cluster of ${REGIONS} regions that is emptied goes back to one`, async function () {
    this.timeout(CAMPAIGN_TIMEOUT_MS + REGIONS * 5_000);
    const { failure, faults } = await runEmptiedSimulation(1, REGIONS);
    assert.equal(failure, undefined);
    assert.ok((faults["regions"] ?? 0) >= REGIONS);
    if (process.env["EMPTIED_REGIONS"] !== undefined) console.log(faults);
  });
});
