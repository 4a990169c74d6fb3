/** Simulations whose clients mix every command. `MIXED_SEEDS=100-199` runs others. */
import { MIX_COMMANDS } from "@rhea/linearizability";
import { itHolds } from "./env-node/testing/worlds.js";
import { runMixedSimulation } from "./world/mixed-simulation.js";

const SOMETIMES = [...MIX_COMMANDS, "unknown", "crash", "clockJump", "split", "transfer"];

describe("mixed worlds", () => {
  itHolds("are linearizable with every command @long", {
    run: runMixedSimulation,
    seeds: process.env["MIXED_SEEDS"] ?? "1-4",
    sample: "1",
    sometimes: SOMETIMES,
  });
});
