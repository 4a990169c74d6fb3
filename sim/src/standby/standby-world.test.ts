/** `STANDBY_SEEDS=100-199` runs other seeds in the long tests. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { STANDBY_SCENARIOS, runStandbySimulation, type StandbyScenario } from "./standby-simulation.js";

const DEFAULT_SEEDS = 60;
const [FIRST = 1, LAST = FIRST] = (process.env["STANDBY_SEEDS"] ?? `1-${DEFAULT_SEEDS}`).split("-").map(Number);
assert(LAST >= FIRST, "STANDBY_SEEDS must be a seed or a range such as 100-199");
const FAULTS = ["split", "regionMerge", "move", "crash", "pdDown", "siteRestart", "storageFailure"];
const WRITES = ["atomicTransfer", "deleteRange", "expired", "keyspaceCreated", "keyspaceDeleted"];
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = {
  switchover: [
    ...["primaryEditedFirst", "successorEditedFirst", "revertedWhileDemoting", "revertedWhileStandby", "renewed"],
    ...["Primary", "Demoting", "Standby", "Promoting"].flatMap((role) => [`kill ${role}`, `pause ${role}`]),
  ],
  failover: ["primaryDown", "primaryCutOff", "primaryAlive", "divergedWrites", "kill Fenced"],
  drill: [
    ...["drill", "improvisedDrill", "kill Drill", "pause Drill", "revertedWhileDemoting"],
    ...["primaryDown", "primaryCutOff", "primaryAlive"],
  ],
};

/** Returns the names that were counted. Steps are cut to their role: hitting each one takes hundreds of seeds. */
async function runSeeds(scenario: StandbyScenario, first: number, last: number): Promise<Set<string>> {
  const seen = new Set<string>();
  for (let seed = first; seed <= last; seed++) {
    const { failure, faults } = await runStandbySimulation(seed, scenario);
    assert.equal(failure, undefined, `${scenario} with STANDBY_SEEDS=${seed}: ${failure ?? ""}`);
    for (const name of Object.keys(faults)) seen.add(name.split(" ", 2).join(" "));
  }
  return seen;
}

describe("standby simulations", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS + 60_000 * (LAST - FIRST));

  it("switch over without a lost write or two writers @long", () => runSeeds("switchover", 1, 1));

  it("fail over to one restore point, and keep the diverged writes", () => runSeeds("failover", 1, 1));

  it("fail over in a drill to the primary's data @long", () => runSeeds("drill", 1, 1));

  for (const scenario of STANDBY_SCENARIOS)
    it(`survive faults at the steps of a ${scenario} @long`, async () => {
      const seen = await runSeeds(scenario, FIRST, LAST);
      if (LAST - FIRST + 1 < DEFAULT_SEEDS) return;
      assert.deepEqual(
        [...FAULTS, ...WRITES, ...SOMETIMES[scenario]].filter((name) => !seen.has(name)),
        [],
      );
    });

  it("replay exactly from their seed @long", async () => {
    assert.deepEqual(await runStandbySimulation(FIRST), await runStandbySimulation(FIRST));
  });
});
