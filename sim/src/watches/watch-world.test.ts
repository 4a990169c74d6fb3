/** `WORLD=n` replays that simulation. */
import { itHolds } from "../env-node/testing/worlds.js";
import { runWatchSimulation } from "./watch-simulation.js";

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

describe("watch worlds", () => {
  itHolds("show each write once and in order, unless they say that changes are gone @long", {
    run: runWatchSimulation,
    seeds: "1-4",
    sample: "1-2",
    sometimes: SOMETIMES,
  });
});
