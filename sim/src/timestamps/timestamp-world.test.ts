/** `WORLD=n` replays that simulation. */
import { itHolds, itReplays } from "../env-node/testing/worlds.js";
import { runTimestampSimulation } from "./timestamp-simulation.js";

const SOMETIMES = ["kill", "crashAll", "pause", "cutOff", "clockBack", "clockAhead", "recordsLost", "oldCopy"];

describe("timestamp worlds", () => {
  itReplays(runTimestampSimulation, 1);

  itHolds("give every call a timestamp above all that were received before it", {
    run: runTimestampSimulation,
    seeds: "2-5",
    sometimes: SOMETIMES,
  });
});
