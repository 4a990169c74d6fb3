/** `WORLD=n` runs that simulation alone. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { runLockSimulation } from "./lock-simulation.js";

const SEEDS = 8;
/** A campaign in which one of these never happens tests less than it says. */
const SOMETIMES = ["lost", "refused", "takenFromPaused", "clockJump", "split", "transfer", "restart", "clientCut"];
const given = process.env["WORLD"];

describe("lock worlds", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it(`world ${given ?? 1} replays exactly`, async () => {
    const report = await runLockSimulation(Number(given ?? 1));
    assert.equal(report.failure, undefined);
    assert.deepEqual(
      await runLockSimulation(report.seed),
      report,
      "the world depends on something that is not its seed",
    );
  });

  if (given !== undefined) return;

  it("never have two holders or a token that does not rise, and all get their turn in the end", async () => {
    const seen = new Set<string>();
    for (let seed = 2; seed <= SEEDS; seed++) {
      const { failure, faults } = await runLockSimulation(seed);
      assert.equal(
        failure,
        undefined,
        `${failure ?? ""}; replay: WORLD=${seed} npx mocha sim/src/locks/lock-world.test.ts`,
      );
      for (const name of Object.keys(faults)) seen.add(name);
    }
    assert.deepEqual(
      SOMETIMES.filter((name) => !seen.has(name)),
      [],
    );
  });
});
