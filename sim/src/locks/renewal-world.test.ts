/** `RENEWAL_SEEDS=1-1000` runs other simulations. */
import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { runRenewalSimulation } from "./renewal-simulation.js";

const [FIRST = 1, LAST = FIRST] = (process.env["RENEWAL_SEEDS"] ?? "1-8").split("-").map(Number);
const SOMETIMES = ["renewed", "refused", "abandoned", "split"];

describe("renewal worlds", () => {
  it("keep a renewed key for as long as promised, with its version and without events", async function () {
    this.timeout(CAMPAIGN_TIMEOUT_MS + 10_000 * (LAST - FIRST));
    const unseen = new Set(SOMETIMES);
    for (let seed = FIRST; seed <= LAST; seed++) {
      const { failure, faults } = await runRenewalSimulation(seed);
      assert.equal(failure, undefined, `RENEWAL_SEEDS=${seed}: ${failure ?? ""}`);
      for (const name of Object.keys(faults)) unseen.delete(name);
    }
    if (LAST > FIRST) assert.deepEqual([...unseen], []);
  });
});
