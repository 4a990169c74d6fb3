/** Simulations about TTLs, merges and lists that delete. `EXPIRY_SEEDS=100-199` runs others. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "./env-node/campaign-process.js";
import { runExpirySimulation } from "./world/expiry-simulation.js";

const [FIRST = 1, LAST = FIRST] = (process.env["EXPIRY_SEEDS"] ?? "1-4").split("-").map(Number);
const SOMETIMES = ["expired", "deletedByList", "siteRestart", "kill", "clockJump", "split", "transfer"];

describe("expiry worlds", () => {
  it("let no key go early, come back or stay for good, and are linearizable", async function () {
    this.timeout(CAMPAIGN_TIMEOUT_MS + 60_000 * (LAST - FIRST + 1));
    const seen = new Set<string>();
    for (let seed = FIRST; seed <= LAST; seed++) {
      const { failure, faults } = await runExpirySimulation(seed);
      assert.equal(failure, undefined, `EXPIRY_SEEDS=${seed}: ${failure ?? ""}`);
      for (const name of Object.keys(faults)) seen.add(name);
    }
    if (LAST > FIRST)
      assert.deepEqual(
        SOMETIMES.filter((name) => !seen.has(name)),
        [],
      );
  });
});
