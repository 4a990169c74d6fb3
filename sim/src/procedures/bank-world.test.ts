/** `BANK_SEEDS=100-199` runs other simulations. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { runBankSimulation } from "./bank-simulation.js";

const [FIRST = 1, LAST = FIRST] = (process.env["BANK_SEEDS"] ?? "1-4").split("-").map(Number);
const SOMETIMES = ["PROCEDURE_FAILED", "PROCEDURE_NOT_FOUND", "kill", "split", "transfer", "clientCut"];

describe("bank worlds", () => {
  it("keep their money, and apply each move once on every replica", async function () {
    this.timeout(CAMPAIGN_TIMEOUT_MS + 60_000 * (LAST - FIRST + 1));
    const seen = new Set<string>();
    let moves = 0;
    for (let seed = FIRST; seed <= LAST; seed++) {
      const { failure, faults, completed } = await runBankSimulation(seed);
      assert.equal(failure, undefined, `BANK_SEEDS=${seed}: ${failure ?? ""}`);
      for (const name of Object.keys(faults)) seen.add(name);
      moves += completed;
    }
    if (LAST === FIRST) return;
    assert.ok(moves > 30 * (LAST - FIRST), `only ${moves} moves`);
    assert.deepEqual(
      SOMETIMES.filter((name) => !seen.has(name)),
      [],
    );
  });
});
