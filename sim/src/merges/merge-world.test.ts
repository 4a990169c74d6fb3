/** `MERGE_SEEDS=100-199` runs other simulations, `EMPTIED_REGIONS=1000` a larger cluster. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { itHolds } from "../env-node/testing/worlds.js";
import { runEmptiedSimulation } from "./emptied-simulation.js";
import { BATCH_SCENARIOS } from "./batch-scenario.js";
import { runMergeSimulation, SEEDS_PER_ROUND } from "./merge-simulation.js";
import { nameOf, SCENARIOS } from "./scenarios.js";

const [FIRST = 1, LAST = FIRST] = (process.env["MERGE_SEEDS"] ?? `1-${SEEDS_PER_ROUND}`).split("-").map(Number);
const REGIONS = Number(process.env["EMPTIED_REGIONS"] ?? 32);
const SOMETIMES = [...SCENARIOS.map(nameOf), ...BATCH_SCENARIOS, "snapshot over both", "takenBack", "verified"];

describe("merge worlds", () => {
  itHolds("hold through every harm at every moment of a merge @long", {
    run: runMergeSimulation,
    seeds: `${FIRST}-${LAST}`,
    sample: "1",
    sometimes: LAST - FIRST + 1 >= SEEDS_PER_ROUND ? SOMETIMES : [],
  });

  it(`a cluster of ${REGIONS} regions that is emptied goes back to one`, async function () {
    this.timeout(CAMPAIGN_TIMEOUT_MS + REGIONS * 5_000);
    const { failure, faults } = await runEmptiedSimulation(1, REGIONS);
    assert.equal(failure, undefined);
    assert.ok((faults["regions"] ?? 0) >= REGIONS);
    if (process.env["EMPTIED_REGIONS"] !== undefined) console.log(faults);
  });
});
