/** Simulations whose clients mix every command. `MIXED_SEEDS=100-199` runs others. */
import assert from "node:assert/strict";
import { MIX_COMMANDS } from "@rhea/history";
import { CAMPAIGN_TIMEOUT_MS } from "./env-node/campaign-process.js";
import { runMixedSimulation } from "./world/mixed-simulation.js";

const [FIRST = 1, LAST = FIRST] = (process.env["MIXED_SEEDS"] ?? "1-4").split("-").map(Number);
const SOMETIMES = [...MIX_COMMANDS, "unknown", "crash", "clockJump", "split", "transfer"];

describe("mixed worlds", () => {
  it("are linearizable with every command", async function () {
    this.timeout(CAMPAIGN_TIMEOUT_MS + 60_000 * (LAST - FIRST + 1));
    const seen = new Set<string>();
    for (let seed = FIRST; seed <= LAST; seed++) {
      const { failure, faults } = await runMixedSimulation(seed);
      assert.equal(failure, undefined, `MIXED_SEEDS=${seed}: ${failure ?? ""}`);
      for (const name of Object.keys(faults)) seen.add(name);
    }
    if (LAST > FIRST)
      assert.deepEqual(
        SOMETIMES.filter((name) => !seen.has(name)),
        [],
      );
  });
});
