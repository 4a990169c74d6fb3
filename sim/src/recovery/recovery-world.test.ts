import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { DISASTERS, runRecoverySimulation } from "./recovery-simulation.js";

const SEEDS = Number(process.env["RECOVERY_SEEDS"] ?? 3);

describe("a forced recovery under splits, merges, moves and interruptions", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);
  it("resets a region whose survivor missed the removal of a voter, seed 107", () =>
    runRecoverySimulation(107, "two stores lost"));
  for (const disaster of Object.keys(DISASTERS) as (keyof typeof DISASTERS)[]) {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const tag = seed === 1 && disaster === "two stores and PD lost" ? "" : " @long";
      it(`keeps replicated writes and raises all counters: ${disaster}, seed ${seed}${tag}`, () =>
        runRecoverySimulation(seed, disaster));
    }
  }
});
