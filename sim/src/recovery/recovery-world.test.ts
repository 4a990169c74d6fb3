import { DISASTERS, runRecoveryWorld } from "./recovery-world.js";

const SEEDS = Number(process.env["RECOVERY_SEEDS"] ?? 3);

describe("a forced recovery under splits, merges, moves and interruptions @slow", function () {
  this.timeout(120_000);
  for (const disaster of Object.keys(DISASTERS) as (keyof typeof DISASTERS)[]) {
    for (let seed = 1; seed <= SEEDS; seed++)
      it(`keeps replicated writes and raises all counters: ${disaster}, seed ${seed}`, () =>
        runRecoveryWorld(seed, disaster));
  }
});
