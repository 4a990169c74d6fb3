/** `WORLD=n` replays that simulation. */
import { itHolds, itReplays } from "../env-node/testing/worlds.js";
import { runLockSimulation } from "./lock-simulation.js";

const SOMETIMES = ["lost", "refused", "takenFromPaused", "clockJump", "split", "transfer", "restart", "clientCut"];

describe("lock worlds", () => {
  itReplays(runLockSimulation, 1);

  itHolds("never have two holders or a token that does not rise, and all get their turn in the end @long", {
    run: runLockSimulation,
    seeds: "2-24",
    sample: "2-4",
    sometimes: SOMETIMES,
  });
});
