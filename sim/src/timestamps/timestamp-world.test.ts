/** `WORLD=n` runs that simulation alone. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { runTimestampSimulation } from "./timestamp-simulation.js";

const SEEDS = 5;
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = ["kill", "crashAll", "pause", "cutOff", "clockBack", "clockAhead", "recordsLost", "oldCopy"];
const given = process.env["WORLD"];

describe("timestamp worlds", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it(`world ${given ?? 1} replays exactly`, async () => {
    const report = await runTimestampSimulation(Number(given ?? 1));
    assert.equal(report.failure, undefined);
    assert.deepEqual(await runTimestampSimulation(report.seed), report, "it depends on something that is not its seed");
  });

  if (given !== undefined) return;

  it("give every call a timestamp above all that were received before it", async () => {
    const seen = new Set<string>();
    for (let seed = 2; seed <= SEEDS; seed++) {
      const { failure, faults } = await runTimestampSimulation(seed);
      const replay = `WORLD=${seed} npx mocha sim/src/timestamps/timestamp-world.test.ts`;
      assert.equal(failure, undefined, `${failure ?? ""}; replay: ${replay}`);
      for (const name of Object.keys(faults)) seen.add(name);
    }
    assert.deepEqual(
      SOMETIMES.filter((name) => !seen.has(name)),
      [],
    );
  });
});
