/** Simulations about TTLs, merges and lists that delete. `EXPIRY_SEEDS=100-199` runs others. */
import { itHolds } from "./env-node/testing/worlds.js";
import { runExpirySimulation } from "./world/expiry-simulation.js";

const SOMETIMES = ["expired", "deletedByList", "siteRestart", "kill", "clockJump", "split", "transfer"];

describe("expiry worlds", () => {
  itHolds("let no key go early, come back or stay for good, and are linearizable @long", {
    run: runExpirySimulation,
    seeds: process.env["EXPIRY_SEEDS"] ?? "1-4",
    sample: "1",
    sometimes: SOMETIMES,
  });
});
