/** `WORLD=n` runs that simulation alone. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { runWatchSimulation } from "./watch-simulation.js";

const SEEDS = 4;
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = [
  "putEvent",
  "deleteEvent",
  "expireEvent",
  "executed",
  "resumed",
  "compacted",
  "crash",
  "split",
  "move",
];
const given = process.env["WORLD"];

describe("watch worlds", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  if (given !== undefined) {
    it(`world ${given} replays exactly`, async () => {
      const report = await runWatchSimulation(Number(given));
      assert.equal(report.failure, undefined);
      assert.deepEqual(
        await runWatchSimulation(report.seed),
        report,
        "the world depends on something that is not its seed",
      );
    });
    return;
  }

  it("show each write once and in order, unless they say that changes are gone", async () => {
    const seen = new Set<string>();
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { failure, faults } = await runWatchSimulation(seed);
      const replay = `WORLD=${seed} npx mocha sim/src/watches/watch-world.test.ts`;
      assert.equal(failure, undefined, `${failure ?? ""}; replay: ${replay}`);
      for (const name of Object.keys(faults)) seen.add(name);
    }
    assert.deepEqual(
      SOMETIMES.filter((name) => !seen.has(name)),
      [],
    );
  });
});
